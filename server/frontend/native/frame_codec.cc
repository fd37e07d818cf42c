#include "server/frontend/native/frame_codec.h"

#include <memory>

#include "server/frontend/grpc/operation_codec.h"

namespace kv739::server {
namespace {

OpKind KindOf(const FramedOperation& framed) {
  using Kind = FramedOperation::Kind;
  switch (framed.kind) {
    case Kind::kGet:
      break;
    case Kind::kPut:
      return OpKind::kPut;
    case Kind::kDelete:
      return OpKind::kDelete;
    case Kind::kAppend:
      return OpKind::kAppend;
    case Kind::kCompareAndSwap:
      return OpKind::kCompareAndSwap;
    case Kind::kCompareAndDelete:
      return OpKind::kCompareAndDelete;
    case Kind::kOpenSession:
      return OpKind::kOpenSession;
    case Kind::kScan:
      return framed.stale ? OpKind::kScanStale : OpKind::kScan;
  }
  return framed.stale ? OpKind::kGetStale : OpKind::kGet;
}

FramedPage Framed(const kv::ScanPage& page) {
  FramedPage framed;
  framed.entries.reserve(page.entries.size());
  for (const kv::ScanPage::Entry& entry : page.entries) {
    framed.entries.push_back({entry.key, entry.value, entry.version});
  }
  framed.more = page.more;
  framed.next_slot = page.next_slot;
  framed.next_from = page.next_from;
  return framed;
}

FramedResult Framed(const Reply& reply) {
  FramedResult framed;
  framed.tag = reply.tag;
  framed.code = static_cast<uint8_t>(ToErrorCode(reply.code));
  framed.found = reply.found;
  framed.swapped = reply.swapped;
  framed.version = reply.version;
  framed.session = reply.session;
  framed.value = reply.value;
  if (reply.page != nullptr) framed.page = Framed(*reply.page);
  framed.settled = reply.settled;
  framed.message = reply.message;
  framed.leader = reply.leader;
  framed.map_epoch = reply.map_epoch;
  return framed;
}

}  // namespace

Operation OperationOf(const FramedOperation& framed, uint64_t now_nanos) {
  Operation operation;
  const OpKind kind = operation.kind = KindOf(framed);
  operation.tag = framed.tag;
  if (framed.timeout_ms != 0) {
    operation.deadline_nanos =
        now_nanos + uint64_t{framed.timeout_ms} * 1'000'000;
  }
  if (kind == OpKind::kOpenSession) {
    operation.group = raft::GroupId(framed.group);
    return operation;
  }
  if (IsScan(kind)) {
    operation.scan = std::make_shared<kv::ScanRequest>();
    operation.scan->slot = framed.slot;
    operation.scan->from = std::string(framed.key);
    operation.scan->prefix = std::string(framed.prefix);
    operation.scan->max_keys = framed.max_keys;
    operation.scan->max_bytes = framed.max_bytes;
    operation.scan->keys_only = framed.without_values;
    return operation;
  }
  operation.key = std::string(framed.key);
  if (IsRead(kind)) return operation;
  if (kind != OpKind::kDelete && kind != OpKind::kCompareAndDelete) {
    operation.value = std::string(framed.value);
  }
  if (IsConditional(kind)) operation.expected = framed.expected;
  operation.blind = kind == OpKind::kPut && framed.without_values;
  operation.session = framed.session;
  operation.sequence = framed.sequence;
  operation.floor = framed.floor;
  return operation;
}

void EncodeResults(const std::vector<Reply>& replies, std::string* payload) {
  payload->clear();
  kv::AppendVarint(payload, replies.size());
  for (const Reply& reply : replies) AppendFramed(Framed(reply), payload);
}

}  // namespace kv739::server
