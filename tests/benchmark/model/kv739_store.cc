#include <algorithm>
#include <deque>
#include <utility>

#include "tests/benchmark/model/store.h"
#include "tests/fault/model/calls.h"
#include "tests/fault/model/harness.h"
#include "tests/fault/model/placement.h"
#include "tests/support/process/cluster.h"

namespace kv739::test {
namespace {

class Kv739Watchers : public Store::Watchers {
 public:
  Kv739Watchers(Store::OnEvent on_event, Store::Done failed)
      : on_event_(std::move(on_event)), failed_(std::move(failed)) {}
  ~Kv739Watchers() override {
    for (Member& member : members_) kv739_watch_close(member.watch);
  }

  absl::Status Start(const std::string& config, const std::string& prefix,
                     int count) {
    KV739_RETURN_IF_FAILED(
        OpenClients(config, std::min(count, kWatchConnections), &clients_));
    for (int i = 0; i < count; ++i) {
      Member& member = members_.emplace_back(Member{this});
      KV739_RETURN_IF_FAILED(StatusOfCall(
          "opening a watch",
          kv739_watch_open(clients_[i % clients_.size()]->handle(),
                           prefix.data(), prefix.size(), KV739_WATCH_NOWAIT,
                           nullptr, 0, &member.watch)));
    }
    for (Member& member : members_) {
      KV739_RETURN_IF_FAILED(
          StatusOfCall("starting a watch",
                       kv739_watch_started(member.watch, KV739_FOREVER)));
      kv739_watch_notify(member.watch, Drain, &member);
    }
    return absl::OkStatus();
  }

 private:
  struct Member {
    Kv739Watchers* owner;
    kv739_watch* watch = nullptr;
  };

  static void Drain(void* context) {
    const auto* member = static_cast<Member*>(context);
    kv739_event* event = nullptr;
    int code = 0;
    while ((code = kv739_watch_next(member->watch, 0, &event)) == KV739_OK) {
      size_t length = 0;
      const char* value = kv739_event_value(event, &length);
      member->owner->on_event_(kv739_event_key(event, nullptr),
                               {value, length});
      kv739_event_free(event);
    }
    if (code == KV739_PENDING) {
      kv739_watch_notify(member->watch, Drain, context);
    } else if (code != KV739_E_CLOSED) {
      member->owner->failed_(StatusOfCall("watch", code));
    }
  }

  const Store::OnEvent on_event_;
  const Store::Done failed_;
  Clients clients_;
  std::deque<Member> members_;
};

class Kv739Store : public Store {
 public:
  explicit Kv739Store(int groups)
      : cluster_({.groups_per_five = groups, .settings = "", .failed = {}}) {}

  absl::Status Start() {
    KV739_RETURN_IF_FAILED(StartForDataModel(cluster_));
    const auto map = cluster_.NewestMap();
    if (!map.ok()) return map.status();
    owners_ = OwnersIn(*map);
    return OpenClients(cluster_.config(), 1, &clients_);
  }

  void Put(const std::string& key, const std::string& value, int64_t ttl_ms,
           Done done) override {
    kv739_request request = {};
    request.struct_size = sizeof request;
    request.action = KV739_ACTION_PUT;
    request.options = ttl_ms > 0 ? KV739_OPTION_TTL : 0;
    request.key = {key.data(), key.size()};
    request.value = {value.data(), value.size()};
    request.ttl_ms = ttl_ms;
    auto* call = new Call{std::move(done)};
    const int code = kv739_client_execute_async(clients_[0]->handle(), &request,
                                                0, Finished, call);
    if (code < 0) Finished(call, code, nullptr);
  }

  // The groups take turns as the first key's group, which coordinates.
  KeyPair NewPair(const std::string& prefix) override {
    uint64_t first = cluster_.groups().begin()->first;
    uint64_t second = cluster_.groups().rbegin()->first;
    if (++pairs_ % 2 == 0) std::swap(first, second);
    return {{KeyInGroup(owners_, first, prefix + "a"),
             KeyInGroup(owners_, second, prefix + "b")}};
  }

  void Transact(KeyPair* pair, const std::string& value, Done done) override {
    Txn txn;
    for (size_t i = 0; i < 2; ++i) {
      txn.IfVersion(pair->keys[i], pair->versions[i]).Set(pair->keys[i], value);
    }
    auto* call = new Call{std::move(done), pair};
    const int code = kv739_client_commit_async(clients_[0]->handle(),
                                               txn.handle(), 0, Finished, call);
    if (code < 0) Finished(call, code, nullptr);
  }

  absl::StatusOr<std::unique_ptr<Watchers>> Watch(const std::string& prefix,
                                                  int count, OnEvent on_event,
                                                  Done failed) override {
    auto watchers =
        std::make_unique<Kv739Watchers>(std::move(on_event), std::move(failed));
    KV739_RETURN_IF_FAILED(watchers->Start(cluster_.config(), prefix, count));
    return watchers;
  }

 private:
  struct Call {
    Done done;
    KeyPair* pair = nullptr;
  };

  static void Finished(void* context, int code, const kv739_result* result) {
    const std::unique_ptr<Call> call(static_cast<Call*>(context));
    if (code < 0 || call->pair == nullptr) {
      return call->done(StatusOfCall("write", code));
    }
    if (code == 1) return call->done(absl::AbortedError("a comparison failed"));
    for (size_t i = 0; i < 2; ++i) {
      call->pair->versions[i] =
          kv739_result_version(kv739_result_at(result, i));
    }
    call->done(absl::OkStatus());
  }

  Cluster cluster_;
  SlotOwners owners_;
  Clients clients_;
  int pairs_ = 0;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Store>> StartKv739(int groups) {
  auto store = std::make_unique<Kv739Store>(groups);
  KV739_RETURN_IF_FAILED(store->Start());
  return store;
}

}  // namespace kv739::test
