#include "client/wire.h"

#include <algorithm>
#include <string>
#include <utility>

#include "kv/base/invariant.h"
#include "kv/request/frames.h"
#include "proto/item_codec.h"

namespace kv739::client {
namespace {

void FillId(const Outgoing& out, v1::WriteId* id) {
  id->set_session(out.identity.session);
  id->set_sequence(out.identity.sequence);
  id->set_floor(out.floor);
}

void FillOperation(const Outgoing& out, v1::Operation* message) {
  const kv::Request& request = out.operation->request;
  KV739_KV_CHECK(kv::FitsOperationsFrame(request),
                 "a new action for an old server");
  message->set_tag(out.tag);
  const auto fill_write = [&](auto* write) {
    write->set_key(request.key);
    FillId(out, write->mutable_id());
    return write;
  };
  const kv::Version expected = request.options.Get(kv::Option::kIfVersion);
  if (request.action == kv::Action::kGet) {
    message->mutable_get()->set_key(request.key);
    if (request.stale) message->mutable_get()->set_consistency(v1::STALE);
  } else if (request.action == kv::Action::kOpenSession) {
    message->mutable_open_session()->set_group(request.group.value());
  } else if (request.IsScan()) {
    v1::ScanRequest* scan = message->mutable_scan();
    scan->set_slot(request.scan->slot);
    scan->set_from(request.scan->from);
    scan->set_prefix(request.scan->prefix);
    scan->set_max_keys(request.scan->max_keys);
    scan->set_max_bytes(request.scan->max_bytes);
    scan->set_keys_only(request.scan->keys_only);
    if (request.stale) scan->set_consistency(v1::STALE);
  } else if (request.action == kv::Action::kAppend) {
    fill_write(message->mutable_append())->set_value(request.value);
  } else if (request.action == kv::Action::kDelete && request.IsConditional()) {
    fill_write(message->mutable_compare_and_delete())
        ->set_expected_version(expected);
  } else if (request.action == kv::Action::kDelete) {
    fill_write(message->mutable_delete_());
  } else if (request.IsConditional()) {
    fill_write(message->mutable_compare_and_swap())->set_value(request.value);
    message->mutable_compare_and_swap()->set_expected_version(expected);
  } else {
    fill_write(message->mutable_put())->set_value(request.value);
    message->mutable_put()->set_blind(request.IsBlind());
  }
}

// A newer server may know states that are unknown here: it has not left then.
kv::NodeState StateOf(v1::NodeState state) {
  switch (state) {
    case v1::LEAVING:
      return kv::NodeState::kLeaving;
    case v1::LEFT:
      return kv::NodeState::kLeft;
    default:
      return kv::NodeState::kActive;
  }
}

std::vector<raft::NodeId> SortedNodeIds(
    const google::protobuf::RepeatedField<uint64_t>& ids) {
  std::vector<raft::NodeId> nodes(ids.begin(), ids.end());
  std::sort(nodes.begin(), nodes.end());
  return nodes;
}

std::shared_ptr<kv::ScanPage> TakePage(v1::ScanResponse* scan) {
  auto page = std::make_shared<kv::ScanPage>();
  page->entries.reserve(scan->entries_size());
  for (v1::ScanResponse::Entry& entry : *scan->mutable_entries()) {
    page->bytes += entry.key().size() + entry.value().size();
    page->entries.push_back(
        {DecodeItem(&entry), std::move(*entry.mutable_key())});
  }
  page->more = scan->more();
  if (!page->more) return page;
  page->next_slot = scan->next_slot();
  page->next_from = std::move(*scan->mutable_next_from());
  return page;
}

void TakeError(v1::Error* error, kv::Result* answer) {
  answer->code = kv::CodeFromWire(error->code());
  answer->message = std::move(*error->mutable_message());
  if (answer->message.empty()) {
    answer->message = "error " + std::to_string(error->code());
  }
  answer->leader = std::move(*error->mutable_leader());
  answer->map_epoch = error->map_epoch();
  answer->settled = error->settled();
}

// A prefix that the server has withheld is empty.
kv::Namespaces NamespacesOf(const v1::GetMapResponse& message) {
  kv::Namespaces all;
  for (const v1::Namespace& one : message.namespaces()) {
    kv::Namespace& added = all.emplace_back();
    added.name = one.name();
    added.prefix = one.prefix();
    added.sorted = one.sorted();
    added.max_keys = one.max_keys();
    added.max_bytes = one.max_bytes();
    added.ttl_ms = one.ttl_ms();
    added.max_ttl_ms = one.max_ttl_ms();
  }
  return all;
}

}  // namespace

void FillBatch(const std::vector<Outgoing>& batch,
               v1::OperationBatch* message) {
  message->Clear();
  message->set_follows_slot_function(true);
  for (const Outgoing& out : batch) {
    FillOperation(out, message->add_operations());
  }
}

std::vector<kv::Result> TakeAnswers(v1::ResultBatch* message) {
  std::vector<kv::Result> answers;
  answers.reserve(message->results_size());
  for (v1::OperationResult& result : *message->mutable_results()) {
    kv::Result& answer = answers.emplace_back();
    answer.tag = result.tag();
    if (result.has_error() && result.error().code() != v1::OK) {
      TakeError(result.mutable_error(), &answer);
      continue;
    }
    switch (result.kind_case()) {
      case v1::OperationResult::kGet:
        answer.found = result.get().found();
        answer.item() = DecodeItem(result.mutable_get());
        break;
      case v1::OperationResult::kWrite: {
        v1::WriteResponse* write = result.mutable_write();
        answer.found = write->existed();
        answer.swapped = write->swapped();
        answer.version = write->version();
        answer.value = std::move(*write->mutable_old_value());
        if (write->hash()) answer.type = kv::ValueType::kHash;
        break;
      }
      case v1::OperationResult::kOpenSession:
        answer.session = result.open_session().session();
        break;
      case v1::OperationResult::kScan:
        answer.page = TakePage(result.mutable_scan());
        break;
      case v1::OperationResult::kExecute:  // never asked for
      case v1::OperationResult::kTxn:
      case v1::OperationResult::KIND_NOT_SET:
        answer.code = kv::Code::kUnknown;
        answer.message = "the response contains no result";
        break;
    }
  }
  return answers;
}

std::unique_ptr<kv::ClusterMap> ReadMap(const v1::GetMapResponse& message) {
  auto map = std::make_unique<kv::ClusterMap>();
  map->cluster_id = message.cluster_id();
  map->generation = message.generation();
  map->epoch = message.epoch();
  map->groups_per_five = std::max(1u, message.groups_per_five());
  if (message.group_size() != 0) map->group_size = message.group_size();
  for (const v1::Node& node : message.nodes()) {
    auto address = kv::Address::Parse(node.address());
    if (!address.ok()) return nullptr;
    kv::NodeInfo info;
    info.id = raft::NodeId(node.id());
    info.address = *std::move(address);
    info.metrics_port = static_cast<uint16_t>(node.metrics_port());
    info.http_port = static_cast<uint16_t>(node.http_port());
    info.state = StateOf(node.state());
    info.zone = node.zone();
    map->nodes.push_back(std::move(info));
  }
  for (const v1::Group& group : message.groups()) {
    kv::GroupInfo info;
    info.id = raft::GroupId(group.id());
    info.members = SortedNodeIds(group.members());
    info.target = SortedNodeIds(group.target());
    // Servers of before there were targets.
    if (info.target.empty()) info.target = info.members;
    info.withdrawn = SortedNodeIds(group.withdrawn());
    info.automatic = group.automatic();
    if (group.state() == v1::DRAINING) info.state = kv::GroupState::kDraining;
    map->groups.push_back(std::move(info));
  }
  for (const v1::SlotRange& range : message.slots()) {
    if (range.first() != map->slots.size() || range.last() < range.first() ||
        range.last() >= kv::kSlotCount) {
      return nullptr;
    }
    map->slots.resize(range.last() + 1, raft::GroupId(range.group()));
  }
  if (map->slots.size() != kv::kSlotCount || map->nodes.empty()) {
    return nullptr;
  }
  map->feature_level = message.feature_level();
  map->namespaces = NamespacesOf(message);
  map->balancing = message.balancing() == v1::PAUSED ? kv::Balancing::kPaused
                   : message.balancing() == v1::HELD ? kv::Balancing::kHeld
                                                     : kv::Balancing::kOn;
  map->slot_function =
      message.hash_tags() ? kv::SlotFunction::kTag : kv::SlotFunction::kHash;
  for (const v1::Move& move : message.moves()) {
    kv::SlotMove& info = map->moves.emplace_back();
    info.id = move.id();
    info.from = raft::GroupId(move.from());
    info.to = raft::GroupId(move.to());
    for (uint32_t slot : move.slots()) {
      if (slot >= kv::kSlotCount) return nullptr;
      info.slots.push_back(static_cast<kv::Slot>(slot));
    }
    info.cancelled = move.cancelled();
    map->moves_started = std::max(map->moves_started, info.id);
  }
  return map;
}

}  // namespace kv739::client
