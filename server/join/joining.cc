#include "server/join/joining.h"

#include <chrono>
#include <condition_variable>
#include <deque>
#include <future>
#include <map>
#include <mutex>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/net/socket.h"
#include "server/base/clock.h"
#include "server/base/device_random.h"
#include "server/join/joining_request.h"
#include "server/join/pacer.h"
#include "server/join/single_server.h"
#include "server/join/startup.h"
#include "server/log/logging.h"
#include "server/membership/map_file.h"
#include "server/os/exit_code.h"
#include "server/os/local_address.h"
#include "server/os/service_manager.h"

namespace kv739::server {
namespace {

absl::Status StartCancelled() {
  return WithExit(absl::CancelledError("stopped during startup"), kExitStopped);
}

// Returns false if the start was cancelled instead. The service manager is told
// about an unusually long wait, so that it does not end the server.
bool PauseStart(const MembershipConfig& config, absl::string_view why,
                absl::Duration pause) {
  if (config.on_wait) config.on_wait(why);
  static const absl::Time first = MonotonicTime();
  if (MonotonicTime() - first >= Pacer::kUsualWait) {
    TellServiceManagerToWait(why, std::max(absl::Seconds(30), 2 * pause));
  }
  static const Notification never;
  return !(config.cancel != nullptr ? *config.cancel : never)
              .WaitForNotificationWithTimeout(pause);
}

// A slow lookup is reported as a wait, and can be cancelled.
kv::DnsAnswer LookUpUnlessCancelled(const MembershipConfig& config,
                                    const kv::DnsName& name) {
  std::future<kv::DnsAnswer> lookup = kv::StartLookup(name);
  const std::string why = absl::StrCat("looking up ", name.name, " in DNS");
  while (lookup.wait_for(std::chrono::milliseconds(250)) !=
         std::future_status::ready) {
    if (!PauseStart(config, why, absl::ZeroDuration())) return StartCancelled();
  }
  return lookup.get();
}

// Runs each inquiry in a thread of its own.
class InquiryThreads {
 public:
  explicit InquiryThreads(const ServerQuestions& questions)
      : questions_(questions) {}
  ~InquiryThreads() {
    for (auto& [number, thread] : threads_) thread.join();
  }

  void Send(const Inquiry& inquiry) {
    threads_[inquiry.number] = std::thread([this, inquiry] {
      auto reply = questions_.inquire(inquiry.to, inquiry.own, inquiry.timeout);
      const std::lock_guard lock(mutex_);
      results_.push_back({inquiry.number, std::move(reply)});
      has_result_.notify_one();
    });
  }

  // Returns the next result, or no event if no inquiry is in flight.
  StartEvent Await() {
    if (threads_.empty()) return {};
    std::unique_lock lock(mutex_);
    has_result_.wait(lock, [this] { return !results_.empty(); });
    InquiryResult result = std::move(results_.front());
    results_.pop_front();
    lock.unlock();
    threads_.extract(result.number).mapped().join();
    return result;
  }

 private:
  const ServerQuestions& questions_;
  std::map<size_t, std::thread> threads_;
  std::mutex mutex_;  // guards results_
  std::condition_variable has_result_;
  std::deque<InquiryResult> results_;
};

absl::Status WriteFiles(const StartStep& step, DataDirectory* directory) {
  absl::Status status;
  if (const auto& identity = step.identity) {
    status = directory->MakeIdentity(identity->cluster_id, identity->node,
                                     identity->address);
  }
  if (status.ok() && !step.vouched.empty()) {
    status = directory->SaveVouched(step.vouched);
  }
  if (status.ok() && step.map != nullptr) {
    status = WriteMapFile(directory->map_path(), *step.map, directory->keys());
  }
  const bool resumes = step.decision && step.decision->ok() &&
                       (*step.decision)->kind == StartDecision::Kind::kResume;
  return status.ok() || resumes ? status : WithExit(status, kExitDirectory);
}

// Does the steps of `machine`, and stores its decision in `membership`.
absl::Status Drive(StartMachine* machine, const MembershipConfig& config,
                   const ServerQuestions& questions, Membership* membership) {
  DataDirectory* const directory = membership->directory.get();
  std::unique_ptr<Presence> presence;
  InquiryThreads inquiries(questions);
  for (StartEvent event;;) {
    if (absl::Status s = CheckNotCovered(*directory, config.data_dir);
        !s.ok()) {
      return s;
    }
    if (const auto call = presence ? presence->Called() : std::nullopt) {
      machine->OnCall(*call);
    }
    StartStep step = machine->Next(MonotonicTime(), std::exchange(event, {}));
    if (step.withdraw) presence.reset();
    if (absl::Status s = WriteFiles(step, directory); !s.ok()) return s;
    if (step.announce) {
      auto opened =
          questions.appear(step.announce->file, step.announce->incarnation);
      if (!opened.ok()) return opened.status();
      presence = *std::move(opened);
    }
    for (const auto& line : step.log) Log(line.level, line.type, line.text);
    if (step.decision) {
      absl::StatusOr<StartDecision>& decision = *step.decision;
      if (step.removed && config.on_removed) {
        config.on_removed(decision.status().message());
      }
      if (!decision.ok()) return decision.status();
      static_cast<StartDecision&>(*membership) = *std::move(decision);
      return absl::OkStatus();
    }
    if (!step.reason.empty()) {
      if (presence != nullptr) presence->Explain(step.reason);
      PauseStart(config, step.reason, step.pause);
    }
    const auto cancelled = [&config] {
      return config.cancel != nullptr && config.cancel->HasBeenNotified();
    };
    if (cancelled()) return StartCancelled();
    if (step.reserve) {
      const auto reserved = directory->ReserveIncarnation();
      if (!reserved.ok()) return WithExit(reserved.status(), kExitDirectory);
      event = ReservedIncarnation{*reserved};
    } else if (step.lookup) {
      event = LookUpUnlessCancelled(config, *step.lookup);
    } else if (const auto& join = step.join) {
      event = questions.join(join->to, join->question, join->timeout);
    } else {
      for (const Inquiry& inquiry : step.inquiries) inquiries.Send(inquiry);
      event = inquiries.Await();
    }
    if (cancelled()) return StartCancelled();
  }
}

}  // namespace

absl::Status CheckNotCovered(const DataDirectory& open,
                             const std::string& path) {
  const absl::StatusOr<Identity> there = DataDirectory::ReadIdentity(path);
  if (!there.ok() || (open.has_identity() &&
                      there->incarnation == open.identity().incarnation)) {
    return absl::OkStatus();
  }
  return AsPassing(absl::UnavailableError(
      absl::StrCat("a disk has been mounted at ", path)));
}

absl::Status WaitForOwnName(const MembershipConfig& config) {
  const kv::Address& self = config.listen;
  if (ResolveHostPort(self.ToString(), /*numeric_only=*/true).ok()) {
    return absl::OkStatus();
  }
  DeviceRandom random;
  for (Pacer pacer(&random);;) {
    const kv::DnsAnswer own =
        LookUpUnlessCancelled(config, {self.host, self.port});
    if (own.ok() || absl::IsCancelled(own.status())) return own.status();
    const std::string why = absl::StrCat(
        "waiting for this server's own name: ", own.status().message(),
        "; add the name to DNS or /etc/hosts, or ",
        config.discovery ? "correct --listen" : "use --bind");
    if (pacer.MayLog(MonotonicTime(), why)) {
      LogWarn(EventType::kServer, "not started yet: ", why);
    }
    if (!PauseStart(config, why, pacer.NextPause())) return StartCancelled();
  }
}

absl::StatusOr<MapHolder::Map> ReadOwnMap(const DataDirectory& directory) {
  auto saved = ReadMapFile(directory.map_path(), directory.keys());
  if (IsTooNew(saved.status())) return saved.status();
  if (!saved.ok()) {
    LogWarn(EventType::kStorage, saved.status().message(),
            "; continuing without it");
    return nullptr;
  }
  if (*saved != nullptr &&
      (*saved)->cluster_id != directory.identity().cluster_id) {
    LogWarn(EventType::kStorage, directory.map_path(),
            " belongs to another cluster; ignoring it");
    return nullptr;
  }
  return saved;
}

absl::StatusOr<Membership> BeginMembership(const MembershipConfig& config,
                                           const ServerQuestions& questions) {
  const bool may_be_called =
      !config.new_cluster &&
      (config.cluster_exists || config.listen_time > absl::ZeroDuration()) &&
      !DataDirectory::HasIdentity(config.data_dir).value_or(true);
  if (config.single && !may_be_called) return BeginSingle(config);
  auto opened = DataDirectory::Open(config.data_dir, config.keys);
  if (!opened.ok()) return opened.status();
  Membership membership;
  membership.directory = *std::move(opened);
  const DataDirectory& directory = *membership.directory;
  StoredIdentity stored;
  if (directory.has_identity()) {
    const auto saved = ReadOwnMap(directory);
    if (!saved.ok()) {
      return WithExit(
          absl::InvalidArgumentError(absl::StrCat(directory.map_path(), ": ",
                                                  saved.status().message())),
          kExitDirectory);
    }
    stored = {directory.identity(), directory.initialized(), *saved};
  }
  DeviceRandom random;
  Startup startup(config, std::move(stored), &random,
                  {questions.addresses_of, IsLocalHost});
  const absl::Status status = Drive(&startup, config, questions, &membership);
  if (!status.ok()) return status;
  if (!config.single || membership.joining()) return membership;
  membership.directory.reset();
  return BeginSingle(config);
}

absl::Status Join(const MembershipConfig& config,
                  const ServerQuestions& questions, Membership* membership) {
  DeviceRandom random;
  JoinRequests requests(config, *membership, &random);
  return Drive(&requests, config, questions, membership);
}

}  // namespace kv739::server
