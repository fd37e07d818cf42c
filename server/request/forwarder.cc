#include "server/request/forwarder.h"

#include <algorithm>
#include <atomic>
#include <mutex>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "client/client.h"
#include "server/request/forwarded_call.h"

namespace kv739::server {
namespace {

// What a call takes beside its key and value.
constexpr uint64_t kCallBytes = 512;
// The answer is on its way so long before the caller gives up, or a tenth of
// the time that it waits.
constexpr absl::Duration kMargin = absl::Milliseconds(50);

absl::Duration PatienceFor(absl::Duration time_left) {
  if (time_left == absl::InfiniteDuration()) return kDefaultPatience;
  return std::min(time_left - std::min(time_left / 10, kMargin),
                  kLongestPatience);
}

// Calls under way and what they hold.
struct Load {
  uint32_t calls = 0;
  uint64_t bytes = 0;

  void Add(uint64_t b) {
    ++calls;
    bytes += b;
  }
  void Remove(uint64_t b) {
    --calls;
    bytes -= b;
  }
};

class ForwarderImpl : public Forwarder {
 public:
  ForwarderImpl(const MapHolder* maps, const ForwardLimits& limits,
                const Access& access)
      : maps_(maps), limits_(limits) {
    security_.tls = access.tls();
    security_.prefer = access.mode() == TlsMode::kAllow;
  }
  ~ForwarderImpl() override { Stop(); }

  void Forward(Operation operation, std::shared_ptr<ForwardedCaller> caller,
               raft::GroupId group, absl::Duration time_left) override;
  void OnNewMap() override;
  void Stop() override;
  ForwardStats Stats() const override;

 private:
  class Call;

  // The client; null once stopped.
  client::Client* Begin() ABSL_LOCKS_EXCLUDED(mutex_);
  // Takes room for a call, or says why there is none.
  std::string TakeRoom(raft::GroupId group, uint64_t bytes)
      ABSL_LOCKS_EXCLUDED(mutex_);
  void LeaveRoom(raft::GroupId group, uint64_t bytes)
      ABSL_LOCKS_EXCLUDED(mutex_);
  void Answer(ForwardedCaller* caller, raft::GroupId group, Reply reply);

  const MapHolder* const maps_;
  const ForwardLimits limits_;
  client::ServerLink::Security security_;
  std::array<std::array<std::atomic<uint64_t>, kReplyCodes>, kOpKinds>
      answered_{};

  mutable std::mutex mutex_;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  Load load_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<raft::GroupId, Load> group_loads_ ABSL_GUARDED_BY(mutex_);
  // Made with the first call: many servers never have one.
  std::unique_ptr<client::Client> client_ ABSL_GUARDED_BY(mutex_);
};

class ForwarderImpl::Call : public client::Operation {
 public:
  Call(ForwarderImpl* forwarder, server::Operation* operation,
       std::shared_ptr<ForwardedCaller> caller, raft::GroupId to,
       uint64_t bytes)
      : client::Operation(ToClientRequest(operation, caller->PassOn())),
        forwarder_(forwarder),
        kind_(operation->kind),
        caller_(std::move(caller)),
        group_(to),
        bytes_(bytes) {}

  void Finished() override {
    forwarder_->LeaveRoom(group_, bytes_);
    forwarder_->Answer(caller_.get(), group_, ToReply(kind_, &outcome));
  }
  // Finished() never waits.
  bool IsWaitedFor() const override { return true; }
  bool IsAbandoned() const override { return !caller_->IsAwaited(); }

 private:
  ForwarderImpl* const forwarder_;
  const server::OpKind kind_;
  const std::shared_ptr<ForwardedCaller> caller_;
  const raft::GroupId group_;
  const uint64_t bytes_;
};

client::Client* ForwarderImpl::Begin() {
  const std::lock_guard lock(mutex_);
  if (stopped_) return nullptr;
  if (client_ == nullptr) {
    const MapHolder::Map map = maps_->Get();
    client::Client::Options options;
    options.max_pending = limits_.calls;
    options.security = security_;
    client_ = client::Client::Make(*map, options);
    // It takes the first one for a guess.
    client_->LearnMap(*map, "");
  }
  return client_.get();
}

std::string ForwarderImpl::TakeRoom(raft::GroupId group, uint64_t bytes) {
  const auto full = [bytes](const Load& load, uint32_t calls, uint64_t most,
                            absl::string_view whose) -> std::string {
    if (load.calls < calls && load.bytes + bytes <= most) return "";
    return absl::StrCat("this server is already forwarding ", load.calls,
                        " calls with ", load.bytes, " bytes ", whose,
                        "; the limits are ", calls, " and ", most);
  };
  const std::lock_guard lock(mutex_);
  Load& of_group = group_loads_[group];
  std::string why = full(of_group, limits_.group_calls, limits_.group_bytes,
                         absl::StrCat("to group ", group.value()));
  if (why.empty()) why = full(load_, limits_.calls, limits_.bytes, "in total");
  if (!why.empty()) return why;
  of_group.Add(bytes);
  load_.Add(bytes);
  return "";
}

void ForwarderImpl::LeaveRoom(raft::GroupId group, uint64_t bytes) {
  const std::lock_guard lock(mutex_);
  load_.Remove(bytes);
  group_loads_[group].Remove(bytes);
}

void ForwarderImpl::Answer(ForwardedCaller* caller, raft::GroupId group,
                           Reply reply) {
  reply.group = group;
  reply.map_epoch = maps_->epoch();
  answered_[static_cast<int>(reply.kind)][static_cast<int>(reply.code)]
      .fetch_add(1, std::memory_order_relaxed);
  caller->Deliver(std::move(reply));
  caller->Flush();
}

void ForwarderImpl::Forward(Operation operation,
                            std::shared_ptr<ForwardedCaller> caller,
                            raft::GroupId group, absl::Duration time_left) {
  const auto refuse = [&](ReplyCode code, std::string why) {
    Reply reply;
    reply.kind = operation.kind;
    reply.code = code;
    reply.message = std::move(why);
    Answer(caller.get(), group, std::move(reply));
  };
  if (maps_->Get()->FindGroup(group) == nullptr) {
    refuse(ReplyCode::kWrongGroup,
           absl::StrCat("there is no group ", group.value()));
    return;
  }
  client::Client* const client = Begin();
  if (client == nullptr) {
    refuse(ReplyCode::kUnavailable, "the server is stopping");
    return;
  }
  const uint64_t bytes =
      kCallBytes + operation.key.size() + operation.value.size();
  if (std::string why = TakeRoom(group, bytes); !why.empty()) {
    refuse(ReplyCode::kOverloaded, std::move(why));
    return;
  }
  // That of the session, if it has one, whoever has the key.
  operation.group = group;
  const auto call =
      std::make_shared<Call>(this, &operation, std::move(caller), group, bytes);
  // 0 would be the client's default.
  call->deadline = client->DeadlineIn(static_cast<int>(
      std::max<int64_t>(absl::ToInt64Milliseconds(PatienceFor(time_left)), 1)));
  const int code = client->Submit(call);
  if (code == KV739_OK) return;
  call->outcome.code = code;
  call->Finished();
}

void ForwarderImpl::OnNewMap() {
  const std::lock_guard lock(mutex_);
  if (client_ != nullptr) client_->LearnMap(*maps_->Get(), "");
}

void ForwarderImpl::Stop() {
  client::Client* client = nullptr;
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    client = client_.get();
  }
  // Calls end meanwhile, and leave their room.
  if (client != nullptr) client->Close();
}

ForwardStats ForwarderImpl::Stats() const {
  ForwardStats stats;
  for (int op = 0; op < kOpKinds; ++op) {
    for (int code = 0; code < kReplyCodes; ++code) {
      stats.answered[op][code] =
          answered_[op][code].load(std::memory_order_relaxed);
    }
  }
  const std::lock_guard lock(mutex_);
  stats.under_way = load_.calls;
  return stats;
}

}  // namespace

std::unique_ptr<Forwarder> Forwarder::Make(const MapHolder* maps,
                                           const ForwardLimits& limits,
                                           const Access& access) {
  return std::make_unique<ForwarderImpl>(maps, limits, access);
}

}  // namespace kv739::server
