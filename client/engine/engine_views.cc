// Reads of views in the engine. Each goes to the group that owned its slot at
// the view's instant, as group 0 has listed it, and to any replica there.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/engine/engine.h"
#include "kv/request/view.h"
#include "raft/planted.h"

namespace kv739::client {
namespace {

constexpr size_t kMaxKnownViews = 128;  // of 32 KiB each

uint64_t ViewOf(const Operation& read) {
  return kv::ViewId(read.request.options.Get(kv::Option::kView));
}

}  // namespace

// False: the operation is no read, and has failed.
bool Engine::EnterView(const OperationPtr& operation) {
  kv::Request& request = operation->mutable_request();
  if (request.action == kv::Action::kView) return true;
  request.options.Set(kv::Option::kView, options_.view);
  request.at_least.reset();
  if ((request.row().options & kv::MaskOf(kv::Option::kView)) != 0) return true;
  FinishFailed(operation, kv::Code::kInvalidArgument,
               absl::StrCat("a view takes only gets, scans and ranges, not ",
                            request.row().name));
  return false;
}

void Engine::RouteInView(const OperationPtr& read) {
  if (views_.size() > kMaxKnownViews) {
    std::erase_if(views_,
                  [](const auto& view) { return view.second.map != nullptr; });
  }
  KnownView& known = views_[ViewOf(*read)];
  if (known.map == nullptr) {
    known.waiting.push_back(read);
    if (known.waiting.size() > 1) return ArmNext(read);
    const auto question = std::make_shared<Operation>(kv::ViewRequest({}));
    question->own_request.options = read->request.options;
    question->own_request.stale = true;
    question->own_request.wait_ms = 0;
    question->view = std::make_unique<Operation::View>();
    question->requester = read->requester;
    question->deadline = read->deadline;
    question->connect_by = read->connect_by;
    question->is_part = true;
    question->whole = read;
    return Begin(question);
  }
  read->view = std::make_unique<Operation::View>(Operation::View{known.map});
  FindSlot(*known.map, read.get());
  kv::Request& request = read->mutable_request();
  request.stale = true;
  if (request.action == kv::Action::kView) return Begin(read);  // of group 0
  request.group = KV739_PLANTED(F2_read_follows_the_map)
                      ? router_.GroupOf(read->slot)
                      : known.map->OwnerOf(read->slot);
  if (request.IsRange() || RangeMerge::Applies(request, *known.map)) {
    read->merge = std::make_unique<RangeMerge>(request);
  }
  Begin(read);
}

void Engine::OnViewSlots(const OperationPtr& question) {
  const OperationPtr asker = std::exchange(question->whole, nullptr);
  kv::Result& result = question->result;
  const std::vector<OperationPtr> waiting =
      std::move(views_.extract(ViewOf(*asker)).mapped().waiting);
  auto slots = kv::DecodeFields<kv::ViewSlots>(result.value);
  if (result.ok() && slots && slots->owners.size() == kv::kSlotCount) {
    auto map = std::make_shared<kv::ClusterMap>();
    map->epoch = slots->map_epoch;
    map->slot_function = slots->function;
    map->slots = std::move(slots->owners);
    views_[ViewOf(*asker)].map = std::move(map);
  } else if (result.ok()) {
    result = kv::Failure(kv::Code::kInternal,
                         "the server's list of a view's slots is malformed");
  }
  for (const OperationPtr& read : waiting) {
    if (read->phase == Phase::kDone) continue;
    // The others may have more time, or other permissions.
    if (result.ok() ||
        (read != asker && !closed_ && result.code != kv::Code::kGone)) {
      RouteInView(read);
    } else {
      Finish(read, kv::Result(result));
    }
  }
}

bool Engine::SettleInView(const OperationPtr& read) {
  const auto& map = read->view->map;
  if (map == nullptr || router_.epoch() < map->epoch ||
      router_.map().FindGroup(read->group) != nullptr) {
    return true;
  }
  FinishFailed(
      read, kv::Code::kGone,
      absl::StrCat("the view is lost, because group ", read->group.value(),
                   " was closed; open a new one"));
  return false;
}

bool Engine::OthersMayHaveView(Operation* read, NodeIndex node,
                               uint64_t map_epoch) {
  std::vector<NodeIndex>& lacking = read->view->lacking;
  if (std::ranges::count(lacking, node) == 0) lacking.push_back(node);
  for (size_t n = 0; n < router_.MemberCount(read->group); ++n) {
    if (std::ranges::count(lacking, *router_.Member(read->group, n)) == 0)
      return true;
  }
  return router_.epoch() < map_epoch;  // which may have other members
}

}  // namespace kv739::client
