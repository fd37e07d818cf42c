#include "tests/simulation/workloads/world_locks.h"

#include <algorithm>
#include <array>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/coordination/lease.h"
#include "client/coordination/lock.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

class LockUsers : public Workload {
 public:
  LockUsers(World* world, uint64_t seed)
      : Workload(world, seed, "P36"),
        ttl_ms_(static_cast<int64_t>(random_.Between(300, 1'500) +
                                     world->profile().delay_us / 20)) {}
  ~LockUsers() override {
    for (User& user : users_) {
      if (user.process != nullptr) user.process->Kill();
    }
  }

  void Start() override {
    model().AddKey(lock_key_);
    model().AddKey(leased_key_);
    running_ = users_.size();
    for (User& user : users_) Think(2'000, [this, &user] { Begin(&user); });
  }

 private:
  // The client library of one program, for one round.
  class Process : public client::Runtime,
                  public std::enable_shared_from_this<Process> {
   public:
    explicit Process(LockUsers* owner)
        : owner_(*owner),
          client_(owner->DrawClient()),
          rate_(owner->world_->profile().has(Fault::kClockRate)
                    ? owner->random_.Between(900, 1100)
                    : 1000) {}

    // None of its code runs any more.
    void Kill() {
      dead_ = true;
      timers_.clear();
    }
    void After(uint64_t nanos, Task task) {
      owner_.After(
          nanos, [self = shared_from_this(), task = std::move(task)]() mutable {
            if (!self->dead_) task();
          });
    }

    client::Instant Time() const override {
      return static_cast<client::Instant>(owner_.world_->now() * rate_ /
                                          kMillisecond);
    }
    client::Instant DeadlineIn(int timeout_ms) const override {
      return Time() +
             (timeout_ms == 0 ? 5'000 : timeout_ms) * client::kMillisecond;
    }
    int Submit(const std::shared_ptr<client::Operation>& operation) override {
      owner_.Execute(client_, operation->request,
                     NanosUntil(operation->deadline),
                     [self = shared_from_this(), operation](const Model::Call&,
                                                            kv::Result result) {
                       operation->result = std::move(result);
                       self->After(self->DrawStall(),
                                   [operation] { operation->Finished(); });
                     });
      return KV739_OK;
    }
    bool Deliver(std::shared_ptr<client::Operation> operation) override {
      After(0, [operation] { operation->Finished(); });
      return true;
    }
    bool StartTimer(std::shared_ptr<client::Operation> timer) override {
      timers_[++started_] = timer;
      if (timer->deadline == client::kNever) return true;
      After(NanosUntil(timer->deadline) + DrawStall(),
            [this, number = started_] {
              if (const auto due = timers_.extract(number))
                due.mapped()->Finished();
            });
      return true;
    }
    void CancelTimer(const std::shared_ptr<client::Operation>& timer) override {
      std::erase_if(timers_,
                    [&](const auto& one) { return one.second == timer; });
    }
    bool closed() const override { return false; }
    bool has_namespace() const override { return false; }

   private:
    uint64_t DrawStall() {
      if (!stalls_ || owner_.world_->calm()) return 0;
      return owner_.random_.Below(owner_.ttl_nanos() * 3 / 5);
    }
    uint64_t NanosUntil(client::Instant time) const {
      return static_cast<uint64_t>(std::max<client::Instant>(time - Time(), 0) +
                                   1) *
             kMillisecond / rate_;
    }

    LockUsers& owner_;
    SimClient* const client_;
    const uint64_t rate_;  // in 1/1000
    // Its timers and results are late.
    const bool stalls_ = owner_.random_.Chance(1, 2);
    std::map<uint64_t, std::shared_ptr<client::Operation>> timers_;
    uint64_t started_ = 0;
    bool dead_ = false;
  };

  struct User {
    std::shared_ptr<Process> process;
    std::shared_ptr<client::Lock> lock;  // or the lease
    std::shared_ptr<client::Lease> lease;
    kv::Version version = 0;  // of its key, once it holds that
    bool last = false;        // this round, unless it fails
    bool told_lost = false;
    bool releasing = false;
  };

  uint64_t ttl_nanos() const { return ttl_ms_ * kMillisecond; }

  kv::Version StoredVersion(const User& user) const {
    return model().ValueOf(user.lock ? lock_key_ : leased_key_).version;
  }

  void Begin(User* user) {
    *user = {.process = std::make_shared<Process>(this), .last = stopping_};
    const auto on_lost = [user](const std::string&) { user->told_lost = true; };
    if (user == &users_.front()) {
      user->lease = client::Lease::Open(user->process, ttl_ms_, on_lost);
      return Put(user, random_.Between(1, 2));
    }
    const bool patient = stopping_ || random_.Chance(1, 2);
    user->lock = std::make_shared<client::Lock>(
        user->process,
        client::Lock::Options{
            .put = {{kv::Action::kPut, lock_key_, "holder"}},
            .ttl_ms = ttl_ms_,
            .wait_until =
                patient ? client::kNever : user->process->DeadlineIn(500),
            .on_outcome =
                [this, user](const client::Outcome& outcome) {
                  outcome.code == KV739_OK ? Hold(user, user->lock->token())
                                           : End(user, false);
                },
            .on_lost = on_lost});
    user->lock->Begin();
    if (!patient && random_.Chance(1, 3)) {
      user->process->After(random_.Below(20 * kMillisecond),
                           [this, user] { Release(user); });
    }
  }

  void Put(User* user, uint64_t times) {
    const client::Outcome sent = user->lease->Put(
        {{kv::Action::kPut, leased_key_, "alive"}}, 0,
        [this, user, times](client::Operation& put) {
          if (!put.result.ok()) return End(user, false);
          times > 1 ? Put(user, times - 1) : Hold(user, put.result.version);
        });
    if (sent.code != KV739_OK) End(user, false);
  }

  void Hold(User* user, kv::Version version) {
    ++world_->result().holds;
    user->version = version;
    Check(user, world_->now() + (user->last ? ttl_nanos() * 5 / 4
                                            : random_.Below(3 * ttl_nanos())));
  }

  void Check(User* user, uint64_t until) {
    if (user->releasing) return;
    if (user->lock ? !user->lock->IsHeld() : user->lease->IsLost()) {
      user->last = false;
      // By then, another program may have the key.
      return user->process->After(random_.Below(ttl_nanos()), [this, user] {
        if (!user->told_lost && !user->releasing)
          Fail("a loss is not reported");
        Release(user);
      });
    }
    // A put of an earlier lease may arrive late.
    const kv::Version stored = StoredVersion(*user);
    if (user->lock ? stored != user->version : stored < user->version) {
      return Fail(absl::StrCat(user->lock ? "a lock" : "a lease",
                               " counts as held with version ", user->version,
                               ", but its key has ", stored));
    }
    if (world_->now() < until) {
      return user->process->After(20 * kMillisecond,
                                  [this, user, until] { Check(user, until); });
    }
    const bool crashes = !world_->calm() && random_.Chance(1, 6);
    crashes ? End(user, false) : Release(user);
  }

  void Release(User* user) {
    if (std::exchange(user->releasing, true)) return;
    const auto done = [this, user](const client::Outcome& outcome) {
      if (outcome.code >= 0 && user->version != 0 &&
          StoredVersion(*user) == user->version) {
        Fail("a release leaves its key");
      }
      End(user, outcome.code == KV739_OK);
    };
    const client::Instant deadline = user->process->DeadlineIn(0);
    user->lock ? user->lock->Release(deadline, done)
               : user->lease->Close(deadline, done);
  }

  void End(User* user, bool succeeded) {
    user->process->Kill();
    if (user->last && succeeded) {
      --running_;
    } else {
      Think(1'000, [this, user] { Begin(user); });
    }
  }

  const std::string lock_key_ = absl::StrCat(kWorkloadPrefix, "lock");
  const std::string leased_key_ = absl::StrCat(kWorkloadPrefix, "lease");
  const int64_t ttl_ms_;
  std::array<User, 4> users_;  // the first has the lease
};

}  // namespace

std::unique_ptr<Workload> NewLockUsers(World* world, uint64_t seed) {
  return std::make_unique<LockUsers>(world, seed);
}

}  // namespace kv739::world
