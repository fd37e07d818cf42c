#include "tests/simulation/machine/sim_start.h"

#include <string>
#include <vector>

#include "server/join/joining_request.h"
#include "server/join/startup.h"

namespace kv739::world {
namespace {

absl::Status PortIsClosed() { return absl::UnavailableError("refused"); }

}  // namespace

SimStart::SimStart(server::StartOptions options, Parts parts)
    : options_(std::move(options)),
      parts_(std::move(parts)),
      random_(parts_.seed),
      announcement_(PortIsClosed()) {
  const SimDirectory& directory = *parts_.directory;
  server::StoredIdentity stored;
  if (directory.has_identity()) {
    stored = {directory.identity(), directory.initialized(),
              directory.saved_map()};
  }
  machine_ = std::make_unique<server::Startup>(
      options_, std::move(stored), &random_,
      server::Resolver{
          [](const std::string& host) { return std::vector{host}; },
          [](const std::string& /*host*/) { return false; }});
}

std::shared_ptr<SimStart> SimStart::Begin(server::StartOptions options,
                                          Parts parts) {
  std::shared_ptr<SimStart> start(
      new SimStart(std::move(options), std::move(parts)));
  start->After(absl::ZeroDuration(), [self = start.get()] { self->Step({}); });
  return start;
}

void SimStart::After(absl::Duration delay, std::function<void()> task) {
  parts_.after(static_cast<uint64_t>(absl::ToInt64Nanoseconds(delay)),
               [weak = weak_from_this(), task = std::move(task)] {
                 if (const auto self = weak.lock()) task();
               });
}

void SimStart::Step(server::StartEvent event) {
  server::StartStep step = machine_->Next(
      absl::FromUnixNanos(parts_.clock->MonotonicNanos()), std::move(event));
  SimDirectory& directory = *parts_.directory;
  if (step.withdraw) announcement_ = PortIsClosed();
  if (const auto& made = step.identity) {
    directory.MakeIdentity(made->cluster_id, made->node, made->address)
        .IgnoreError();
  }
  if (!step.vouched.empty()) directory.SaveVouched(step.vouched).IgnoreError();
  if (step.map != nullptr) directory.SaveMap(step.map);
  if (auto& announce = step.announce) {
    announcement_ = server::ReplyWhileWaiting(
        std::make_shared<kv::ClusterMap>(std::move(announce->file)),
        announce->incarnation);
  }
  for (const auto& line : step.log) {
    server::Log(line.level, line.type, line.text);
  }
  if (!step.decision) {
    in_flight_ += step.inquiries.size();
    const bool idle = in_flight_ == 0;
    return After(step.pause, [this, step, idle] {
      if (idle && !step.reserve && !step.join) return Step({});
      Send(step);
    });
  }
  const absl::StatusOr<server::StartDecision>& decision = *step.decision;
  if (!decision.ok() || !decision->joining() || std::exchange(joining_, true)) {
    return parts_.done(decision, step.removed);
  }
  machine_ =
      std::make_unique<server::JoinRequests>(options_, *decision, &random_);
  Step({});
}

void SimStart::Send(const server::StartStep& step) {
  if (step.reserve) {
    Step(server::ReservedIncarnation{*parts_.directory->ReserveIncarnation()});
  }
  if (const auto& join = step.join) {
    parts_.join(join->to, join->question,
                WithTimeout<server::JoinReply>(
                    join->timeout, [this](auto got) { Step(std::move(got)); }));
  }
  for (const server::Inquiry& inquiry : step.inquiries) {
    parts_.inquire(inquiry.to, inquiry.own,
                   WithTimeout<server::InquiryReply>(
                       inquiry.timeout, [this, n = inquiry.number](auto got) {
                         --in_flight_;
                         Step(server::InquiryResult{n, std::move(got)});
                       }));
  }
}

// The result may be called at any time, also after the start has ended.
template <typename T>
SimStart::Reply<T> SimStart::WithTimeout(absl::Duration timeout,
                                         Reply<T> reply) {
  const auto once = [done = std::make_shared<bool>(false),
                     reply = std::move(reply)](absl::StatusOr<T> got) {
    if (!std::exchange(*done, true)) reply(std::move(got));
  };
  After(timeout, [once] { once(absl::DeadlineExceededError("no response")); });
  return [weak = weak_from_this(), once](absl::StatusOr<T> got) {
    if (const auto self = weak.lock()) {
      self->After(absl::ZeroDuration(), [once, got] { once(got); });
    }
  };
}

}  // namespace kv739::world
