// A range in the engine: each round sends one part to each group, as an
// operation of its own. The range itself has a timer only between rounds.
#include <memory>
#include <utility>

#include "client/engine/engine.h"

namespace kv739::client {

void Engine::BeginRound(const OperationPtr& range) {
  timers_.Disarm(range.get());
  range->phase = Phase::kTrying;
  const kv::ClusterMap& map = range->view ? *range->view->map : router_.map();
  for (kv::Request& request : range->merge->BeginRound(map)) {
    request.options = range->request.options;
    const auto part = std::make_shared<Operation>(std::move(request));
    part->requester = range->requester;
    // A scan can return some keys although a group is down.
    part->deadline = range->merge->is_scan()
                         ? now_ + (range->deadline - now_) / 2
                         : range->deadline;
    part->connect_by = range->connect_by;
    if (range->view)
      part->view = std::make_unique<Operation::View>(*range->view);
    part->is_part = true;
    part->whole = range;
    range->parts.push_back(part);
  }
  // A part may end at once, and the range with it.
  for (const OperationPtr& part : std::vector(range->parts)) {
    if (part->phase == Phase::kNew) Begin(part);
  }
}

void Engine::OnPartFinished(const OperationPtr& part) {
  if (part->request.action == kv::Action::kView) return OnViewSlots(part);
  const OperationPtr range = std::exchange(part->whole, nullptr);
  if (range->phase == Phase::kDone) return;
  std::erase(range->parts, part);
  if (part->result.ok()) {
    range->server = part->server;
    if (part->last_subcode == kv::Subcode::kOverLimit) {
      range->last_subcode = part->last_subcode;
    }
    range->merge->Add(std::move(*part->result.page));
  } else if (range->merge->is_scan()
                 ? part->result.code == kv::Code::kClosed
                 : part->result.code != kv::Code::kWrongGroup) {
    return Finish(range, std::move(part->result));
  }
  if (range->parts.empty()) EndRound(range);
}

void Engine::EndRound(const OperationPtr& range) {
  const RangeMerge::Outcome outcome = range->merge->EndRound();
  if (outcome != RangeMerge::Outcome::kScan) range->answered = true;
  switch (outcome) {
    case RangeMerge::Outcome::kScan:
      range->merge = nullptr;
      return Begin(range);
    case RangeMerge::Outcome::kComplete: {
      kv::Result result;
      result.page = std::make_shared<kv::ScanPage>(range->merge->TakePage());
      return Finish(range, std::move(result));
    }
    case RangeMerge::Outcome::kPartial:
      range->backoff = kFirstBackoff;
      return BeginRound(range);
    case RangeMerge::Outcome::kNotCovered:
      range->last_problem = "some slots are moving between groups";
      range->free_tries = 0;
      return Retry(range, false);
  }
}

}  // namespace kv739::client
