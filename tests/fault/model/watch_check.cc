// Each watcher's events are exactly the writes, in order for each key.
//
// All writers put the shared keys, whose order the versions tell. Each writer
// also has its own keys, which it deletes, touches and lets expire.
#include <algorithm>
#include <atomic>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "tests/fault/model/calls.h"
#include "tests/fault/model/check.h"
#include "tests/fault/model/harness.h"

namespace kv739::test {
namespace {

using ChangesByKey = std::map<std::string, std::vector<Change>>;

constexpr char kLastValue[] = "last";  // the final write to every key

// Only puts and touches have a version that the writer knows.
std::string DescribeChange(const std::vector<Change>& changes, size_t i) {
  if (i >= changes.size()) return "nothing";
  const Change& change = changes[i];
  if (change.type == KV739_EVENT_DELETE) return "delete";
  if (change.type == KV739_EVENT_EXPIRED) return "expired";
  return absl::StrCat(change.type == KV739_EVENT_PUT ? "put " : "touched ",
                      change.value, " at version ", change.version);
}

class Follower {
 public:
  // With `resume_every`, the watch moves to another client by its cursor after
  // that many events.
  Follower(const Clients& clients, std::string prefix, int flags,
           int resume_every = 0)
      : clients_(clients),
        prefix_(std::move(prefix)),
        flags_(flags),
        resume_every_(resume_every) {}

  absl::Status Open(const std::string& cursor = "") {
    watch_.reset();
    auto watch =
        WatchHandle::Open(clients_[resumes_ % clients_.size()]->handle(),
                          prefix_, flags_, cursor);
    if (!watch.ok()) return watch.status();
    watch_ = *std::move(watch);
    return absl::OkStatus();
  }

  absl::Status Step() {
    if (!watch_) return Open();
    const auto next = watch_->Next(/*wait_ms=*/100);
    if (!next.ok()) return Failure(next.status().message());
    if (!*next || (*next)->type == KV739_EVENT_SYNCED) return absl::OkStatus();
    seen_[(*next)->key].push_back(**next);
    if ((*next)->value == kLastValue) ++ended_keys_;
    ++events_;
    if (resume_every_ == 0 || events_ % resume_every_ != 0) {
      return absl::OkStatus();
    }
    ++resumes_;
    return Open(watch_->Cursor());
  }

  bool HasEnded(const ChangesByKey& writes) const {
    return ended_keys_ >=
           std::count_if(writes.begin(), writes.end(),
                         [this](const auto& one) { return Covers(one.first); });
  }

  // After the last Step().
  absl::Status Compare(const ChangesByKey& writes) {
    for (const auto& [key, events] : seen_) {
      if (!Covers(key) || !writes.contains(key)) {
        return Failure("an event of the unrelated key " + key);
      }
    }
    for (const auto& [key, written] : writes) {
      if (Covers(key)) KV739_RETURN_IF_FAILED(CompareKey(key, written));
    }
    return absl::OkStatus();
  }

  int events() const { return events_; }
  int resumes() const { return resumes_; }

 private:
  bool Covers(const std::string& key) const {
    return (flags_ & KV739_WATCH_KEY) != 0 ? key == prefix_
                                           : absl::StartsWith(key, prefix_);
  }

  absl::Status CompareKey(const std::string& key,
                          const std::vector<Change>& written) {
    const std::vector<Change>& seen = seen_[key];
    // A listing begins with the value that the key had at that time.
    size_t skipped = 0;
    while ((flags_ & KV739_WATCH_LIST) != 0 && !seen.empty() &&
           skipped < written.size() &&
           written[skipped].version < seen[0].version) {
      ++skipped;
    }
    for (size_t i = 0; i < seen.size() || skipped + i < written.size(); ++i) {
      const std::string event = DescribeChange(seen, i);
      const std::string write = DescribeChange(written, skipped + i);
      if (event == write) continue;
      return Failure(absl::StrCat("event ", i, " of ", key, " is ", event,
                                  ", but the write was ", write));
    }
    return absl::OkStatus();
  }

  absl::Status Failure(absl::string_view what) const {
    return absl::InternalError(absl::StrCat("the watch of ", prefix_,
                                            " with flags ", flags_, " after ",
                                            resumes(), " resumptions: ", what));
  }

  const Clients& clients_;
  const std::string prefix_;
  const int flags_;
  const int resume_every_;
  std::optional<WatchHandle> watch_;
  ChangesByKey seen_;
  std::atomic<int> events_ = 0;
  std::atomic<int> resumes_ = 0;
  std::atomic<int> ended_keys_ = 0;
};

class WatchCheck : public Check {
 public:
  explicit WatchCheck(const CheckOptions& options) : options_(options) {}

  absl::Status Start() override {
    KV739_RETURN_IF_FAILED(OpenClients(options_.config, kWriters, &clients_));
    followers_.emplace_back(clients_, "watched/", 0);
    followers_.emplace_back(clients_, "watched/", 0, /*resume_every=*/40);
    followers_.emplace_back(clients_, SharedKey(0), KV739_WATCH_KEY);
    followers_.emplace_back(clients_, SharedKey(1), KV739_WATCH_KEY,
                            /*resume_every=*/3);
    followers_.emplace_back(clients_, OwnKey(0, 0), KV739_WATCH_KEY);
    for (Follower& follower : followers_) {
      KV739_RETURN_IF_FAILED(follower.Open());
      readers_.Add([&follower] { return follower.Step(); });
    }
    for (int i = 0; i < kWriters; ++i) {
      writers_.Add([this, i] { return Write(i); }, options_.pause);
    }
    return absl::OkStatus();
  }

  absl::Status Poll() override {
    if (listings_ < 4 && write_count_ >= (30 << listings_)) {
      ++listings_;
      Follower& follower = followers_.emplace_back(clients_, "watched/shared/",
                                                   KV739_WATCH_LIST);
      readers_.Add([&follower] { return follower.Step(); });
    }
    KV739_RETURN_IF_FAILED(writers_.status());
    return readers_.status();
  }

  bool HasEnough() override {
    return listings_ > 0 && expiries_ > 0 && followers_[1].resumes() > 1 &&
           followers_[3].resumes() > 0;
  }

  absl::Status Finish() override {
    writers_.Stop();
    KV739_RETURN_IF_FAILED(writers_.status());
    for (auto& [key, changes] : writes_) {
      KV739_RETURN_IF_FAILED(Put(*clients_[0], key, kLastValue).status());
      std::stable_sort(changes.begin(), changes.end(),
                       [](const Change& a, const Change& b) {
                         return a.version < b.version;
                       });
    }
    const absl::Duration end = Elapsed() + absl::Milliseconds(kCallTimeoutMs);
    for (const Follower& follower : followers_) {
      while (!follower.HasEnded(writes_) && readers_.status().ok() &&
             Elapsed() < end) {
        absl::SleepFor(absl::Milliseconds(10));
      }
    }
    readers_.Stop();
    absl::Status status = readers_.status();
    for (Follower& follower : followers_) {
      status.Update(follower.Compare(writes_));
    }
    return status;
  }

  std::string Counts() override {
    int events = 0;
    int resumes = 0;
    for (const Follower& follower : followers_) {
      events += follower.events();
      resumes += follower.resumes();
    }
    return absl::StrCat(write_count_.load(), " changes (", expiries_.load(),
                        " by expiry), ", events, " events to ",
                        followers_.size(), " watchers, ", resumes,
                        " resumptions");
  }

 private:
  static constexpr int kWriters = 3;
  static constexpr int kSharedKeys = 8;
  static constexpr int kOwnKeys = 4;

  static std::string SharedKey(int i) {
    return absl::StrCat("watched/shared/", i);
  }
  static std::string OwnKey(int writer, int i) {
    return absl::StrCat("watched/own/", writer, "/", i);
  }

  // A change without a version of its own has that of the put before it.
  void Record(const Change& change) {
    ++write_count_;
    const std::lock_guard lock(mutex_);
    writes_[change.key].push_back(change);
  }

  absl::Status Write(int writer) {
    Client& client = *clients_[writer];
    const std::string value = absl::StrCat(next_value_++);
    const std::string shared = SharedKey(RandomBelow(kSharedKeys));
    const std::string own = OwnKey(writer, RandomBelow(kOwnKeys));
    const int choice = RandomBelow(16);
    if (choice == 0) return PutAndExpire(client, own, value);
    if (choice < 4) return PutTouchAndDelete(client, own, value);
    if (choice < 8) return Put(client, shared, value).status();
    const auto result =
        Txn().Set(own, value).Set(shared, value).Commit(client.handle());
    if (!result.ok()) return result.status();
    Record({KV739_EVENT_PUT, own, value, result->steps.at(0).version});
    Record({KV739_EVENT_PUT, shared, value, result->steps.at(1).version});
    return absl::OkStatus();
  }

  absl::StatusOr<uint64_t> Put(Client& client, const std::string& key,
                               const std::string& value) {
    const Answer answer = client.Put(key, value);
    KV739_RETURN_IF_FAILED(StatusOfCall("put", answer.code));
    Record({KV739_EVENT_PUT, key, value, answer.version});
    return answer.version;
  }

  absl::Status PutTouchAndDelete(Client& client, const std::string& key,
                                 const std::string& value) {
    const auto version = Put(client, key, value);
    if (!version.ok()) return version.status();
    KV739_RETURN_IF_FAILED(StatusOfCall(
        "touch", kv739_client_touch(client.handle(), key.data(), key.size(),
                                    /*ttl_ms=*/3'600'000, 0, nullptr)));
    Record({KV739_EVENT_TOUCHED, key, value, *version});
    KV739_RETURN_IF_FAILED(StatusOfCall("delete", client.Delete(key).code));
    Record({KV739_EVENT_DELETE, key, "", *version});
    return absl::OkStatus();
  }

  absl::Status PutAndExpire(Client& client, const std::string& key,
                            const std::string& value) {
    const int ttl_ms = 50 + RandomBelow(400);
    const absl::Duration due = Elapsed() + absl::Milliseconds(ttl_ms);
    uint64_t version = 0;
    KV739_RETURN_IF_FAILED(
        SetWithTtl(client.handle(), key, value, ttl_ms, &version));
    Record({KV739_EVENT_PUT, key, value, version});
    for (;; absl::SleepFor(absl::Milliseconds(20))) {
      const Answer answer = client.Get(key);
      KV739_RETURN_IF_FAILED(StatusOfCall("get", answer.code));
      if (!answer.seen) break;
      if (Elapsed() > due + absl::Milliseconds(kCallTimeoutMs)) {
        return absl::InternalError(key + " does not expire");
      }
    }
    if (Elapsed() < due) return absl::InternalError(key + " expired early");
    Record({KV739_EVENT_EXPIRED, key, "", version});
    ++expiries_;
    return absl::OkStatus();
  }

  const CheckOptions& options_;
  Clients clients_;
  std::deque<Follower> followers_;
  int listings_ = 0;
  std::atomic<int> next_value_ = 0;
  std::atomic<int> write_count_ = 0;
  std::atomic<int> expiries_ = 0;
  std::mutex mutex_;
  ChangesByKey writes_;
  Workers readers_;
  Workers writers_;
};

}  // namespace

std::unique_ptr<Check> NewWatchCheck(const CheckOptions& options) {
  return std::make_unique<WatchCheck>(options);
}

}  // namespace kv739::test
