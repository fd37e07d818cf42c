#include "server/request/forwarded_call.h"

#include <memory>
#include <utility>

namespace kv739::server {
namespace {

client::OpKind ToClientKind(OpKind kind) {
  switch (kind) {
    case OpKind::kPut:
      return client::OpKind::kPut;
    case OpKind::kDelete:
      return client::OpKind::kDelete;
    case OpKind::kAppend:
      return client::OpKind::kAppend;
    case OpKind::kCompareAndSwap:
      return client::OpKind::kCas;
    case OpKind::kCompareAndDelete:
      return client::OpKind::kDeleteIf;
    case OpKind::kOpenSession:
      return client::OpKind::kOpenSession;
    case OpKind::kScan:
    case OpKind::kScanStale:
      return client::OpKind::kScan;
    default:
      return client::OpKind::kGet;
  }
}

ReplyCode InvalidCode(client::AnswerCode refusal) {
  switch (refusal) {
    case client::AnswerCode::kValueTooLarge:
      return ReplyCode::kValueTooLarge;
    case client::AnswerCode::kSessionUnknown:
      return ReplyCode::kSessionUnknown;
    case client::AnswerCode::kSequenceRefused:
      return ReplyCode::kSequenceRefused;
    case client::AnswerCode::kWrongGroup:
      return ReplyCode::kWrongGroup;
    default:
      return ReplyCode::kInvalidArgument;
  }
}

ReplyCode FailureCode(const client::Outcome& outcome) {
  switch (outcome.code) {
    case KV739_E_UNKNOWN:
      return ReplyCode::kUnknown;
    case KV739_E_INVALID:
      return InvalidCode(outcome.refusal);
    case KV739_E_DENIED:
      return ReplyCode::kDenied;
    case KV739_E_OVERLOADED:
      return ReplyCode::kOverloaded;
    case KV739_E_TIMEOUT:
    case KV739_E_UNAVAILABLE:
    case KV739_E_CLOSED:
      // Nothing was done, and the last reason is the one to act on.
      return outcome.refusal == client::AnswerCode::kOverloaded
                 ? ReplyCode::kOverloaded
                 : ReplyCode::kUnavailable;
    default:
      return ReplyCode::kInternal;
  }
}

std::shared_ptr<kv::ScanPage> ToPage(client::ScanPage* in) {
  auto page = std::make_shared<kv::ScanPage>();
  page->entries.reserve(in->entries.size());
  for (client::ScanPage::Entry& entry : in->entries) {
    page->bytes += entry.key.size() + entry.value.size();
    page->entries.push_back(
        {std::move(entry.key), std::move(entry.value), entry.version});
  }
  page->more = in->more;
  page->next_slot = in->next_slot;
  page->next_from = std::move(in->next_from);
  return page;
}

}  // namespace

client::Request ToClientRequest(Operation* in,
                                std::shared_ptr<const std::string> asker) {
  client::Request request;
  request.kind = ToClientKind(in->kind);
  request.asker = std::move(asker);
  request.key = std::move(in->key);
  request.value = std::move(in->value);
  request.expected = in->expected;
  request.blind = in->blind;
  request.group = in->group;
  request.stale = IsStale(in->kind);
  if (in->session != 0 || in->kind == OpKind::kOpenSession) {
    request.given = std::make_shared<const client::GivenIdentity>(
        client::GivenIdentity{in->session, in->sequence, in->floor});
  }
  if (in->scan != nullptr) {
    auto scan = std::make_shared<client::ScanRequest>();
    scan->slot = in->scan->slot;
    scan->from = std::move(in->scan->from);
    scan->prefix = std::move(in->scan->prefix);
    scan->max_keys = in->scan->max_keys;
    scan->max_bytes = in->scan->max_bytes;
    scan->keys_only = in->scan->keys_only;
    request.scan = std::move(scan);
  }
  return request;
}

Reply ToReply(OpKind kind, client::Outcome* in) {
  Reply reply;
  reply.kind = kind;
  if (in->code < 0) {
    reply.code = FailureCode(*in);
    // Otherwise the client would have gone on.
    reply.settled = reply.code == ReplyCode::kWrongGroup;
    reply.message = std::move(in->message);
    return reply;
  }
  reply.found = in->found;
  reply.swapped = IsConditional(kind) && in->code == 0;
  reply.version = in->version;
  reply.value = std::move(in->value);
  reply.session = in->session;
  if (in->page != nullptr) reply.page = ToPage(in->page.get());
  return reply;
}

}  // namespace kv739::server
