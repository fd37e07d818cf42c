#include "server/frontend/grpc/operation_codec.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"
#include "kv/request/range.h"
#include "kv/request/transaction.h"
#include "kv/request/view.h"
#include "proto/item_codec.h"
#include "server/request/range_bounds.h"

namespace kv739::server {
namespace {

void DecodeWriteId(const v1::WriteId& in, kv::Request* out) {
  out->session = in.session();
  out->sequence = in.sequence();
  out->floor = in.floor();
}

template <typename Write>
absl::Status DecodeWrite(kv::Action action, Write* in, kv::Request* out) {
  out->action = action;
  out->key = std::move(*in->mutable_key());
  if constexpr (requires { in->value(); }) {
    out->value = std::move(*in->mutable_value());
  }
  if constexpr (requires { in->expected_version(); }) {
    out->options.Set(kv::Option::kIfVersion, in->expected_version());
  }
  DecodeWriteId(in->id(), out);
  return absl::OkStatus();
}

// Each option is the field of the same name.
void DecodeOptions(const v1::ExecuteRequest& in, kv::Options* out) {
  static const auto fields = [] {
    std::array<const google::protobuf::FieldDescriptor*, kv::kOptions.size()>
        all{};
    for (const kv::Option option : kv::kOptions) {
      const auto* field = v1::ExecuteRequest::descriptor()->FindFieldByName(
          kv::Describe(option).name);
      KV739_KV_CHECK(field != nullptr, "ExecuteRequest lacks an option");
      all[static_cast<size_t>(option)] = field;
    }
    return all;
  }();
  const google::protobuf::Reflection* const reflection =
      v1::ExecuteRequest::GetReflection();
  for (const kv::Option option : kv::kOptions) {
    const auto* field = fields[static_cast<size_t>(option)];
    if (!reflection->HasField(in, field)) continue;
    switch (kv::Describe(option).type) {
      case kv::OptionRow::Type::kFlag:
        out->Set(option);
        break;
      case kv::OptionRow::Type::kUnsigned:
        out->Set(option, reflection->GetUInt64(in, field));
        break;
      case kv::OptionRow::Type::kSigned:
        out->Set(option, reflection->GetInt64(in, field));
        break;
    }
  }
}

template <typename Message>
absl::Status CheckKnownFields(const Message& message) {
  const auto& unknown = Message::GetReflection()->GetUnknownFields(message);
  if (unknown.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "this server does not know field ", unknown.field(0).number(), " of ",
      Message::descriptor()->name()));
}

absl::Status DecodeStep(v1::ExecuteRequest* in, kv::Step* out) {
  const std::optional<kv::Action> action = kv::ActionFromWire(in->action());
  if (!action || !kv::Step{*action}.HasKey()) {
    return absl::InvalidArgumentError(
        absl::StrCat("this server does not know the action ",
                     static_cast<int>(in->action())));
  }
  out->action = *action;
  out->key = std::move(*in->mutable_key());
  out->value = std::move(*in->mutable_value());
  DecodeOptions(*in, &out->options);
  return CheckKnownFields(*in);
}

// `out` has its action.
absl::Status DecodeIdIfWrite(const v1::WriteId& id, kv::Request* out) {
  if (!out->IsWrite() && id.session() != 0) {
    return absl::InvalidArgumentError("only writes take a WriteId");
  }
  DecodeWriteId(id, out);
  return CheckKnownFields(id);
}

bool HasAtLeast(const v1::ExecuteRequest& in) {
  return in.optional_at_least_case() == v1::ExecuteRequest::kAtLeast;
}

absl::Status DecodePart(v1::ExecuteRequest* in, kv::Step* out) {
  if (in->has_id() || in->forward() || in->consistency() != v1::LINEARIZABLE ||
      HasAtLeast(*in)) {
    return absl::InvalidArgumentError(
        "an operation in a transaction does not take id, forward, "
        "consistency or at_least; set id and forward in the TxnRequest");
  }
  return DecodeStep(in, out);
}

absl::Status DecodePart(v1::Comparison* in, kv::Comparison* out) {
  using Kind = kv::Comparison::Kind;
  if (absl::Status known = CheckKnownFields(*in); !known.ok()) return known;
  out->key = std::move(*in->mutable_key());
  switch (in->condition_case()) {
    case v1::Comparison::kVersion:
      out->kind = Kind::kVersion;
      out->number = in->version();
      break;
    case v1::Comparison::kValue:
      out->kind = Kind::kValue;
      out->value = std::move(*in->mutable_value());
      break;
    case v1::Comparison::kExpiry:
      out->kind = Kind::kExpiry;
      out->number = in->expiry();
      break;
    case v1::Comparison::kExists:
      out->kind = in->exists() ? Kind::kPresent : Kind::kAbsent;
      break;
    case v1::Comparison::CONDITION_NOT_SET:
      return absl::InvalidArgumentError(
          "a comparison needs one of version, value, expiry and exists");
  }
  return absl::OkStatus();
}

// Errors name the part as kv::ValidateTransaction() does: "then[2]: ...".
template <typename Message, typename Part>
absl::Status DecodeParts(absl::string_view list,
                         google::protobuf::RepeatedPtrField<Message>* in,
                         std::vector<Part>* out) {
  for (Message& message : *in) {
    const absl::Status status = DecodePart(&message, &out->emplace_back());
    if (status.ok()) continue;
    return absl::InvalidArgumentError(
        absl::StrCat(list, "[", out->size() - 1, "]: ", status.message()));
  }
  return absl::OkStatus();
}

void DecodeView(uint64_t token, kv::Options* out) {
  if (token != 0) out->Set(kv::Option::kView, token);
}

template <typename Message>
absl::Status DecodeBounds(const Message& in, kv::ScanRequest* out) {
  if (absl::Status known = CheckKnownFields(in); !known.ok()) return known;
  auto range = ResolveRange({in.prefix(), in.from(), in.to()});
  if (!range.ok()) return range.status();
  *out = *std::move(range);
  return absl::OkStatus();
}

template <typename Response>
void EncodeEntries(kv::ScanPage* page, Response* out) {
  out->mutable_entries()->Reserve(static_cast<int>(page->entries.size()));
  for (kv::ScanPage::Entry& entry : page->entries) {
    v1::ScanResponse::Entry* to = out->add_entries();
    to->set_key(std::move(entry.key));
    EncodeItem(&entry, to);
  }
  out->set_more(page->more);
}

void EncodeCost(kv::RangeMethod method, v1::RangeCost* out) {
  static_assert(v1::RangeCost::Method_MAX ==
                static_cast<int>(kv::RangeMethod::kLast) + 1);
  out->set_method(
      static_cast<v1::RangeCost::Method>(static_cast<int>(method) + 1));
  out->set_slow(kv::IsSlow(method));
  out->set_advice(kv::AdviceFor(method));
}

// Of a kv::Result or a kv::StepResult.
template <typename Outcome, typename Response>
void EncodeValue(Outcome* in, Response* out) {
  out->set_found(in->found);
  EncodeItem(in, out);
}

void EncodeSuccess(kv::Result* in, v1::OperationResult* out) {
  using Kind = kv::ActionRow::Kind;
  const Kind kind = kv::RowOf(in->label.action).kind;
  if (in->general) {
    EncodeResponse(in, out->mutable_execute());
  } else if (kind == Kind::kScan) {
    EncodeResponse(in, out->mutable_scan());
  } else if (kind == Kind::kTransaction) {
    EncodeResponse(in, out->mutable_txn());
  } else if (kind == Kind::kRead) {
    EncodeResponse(in, out->mutable_get());
  } else if (kind == Kind::kSession) {
    EncodeResponse(in, out->mutable_open_session());
  } else {
    EncodeResponse(in, out->mutable_write());
  }
}

v1::WatchEvent::Kind EncodeKind(kv::WatchEvent::Kind kind) {
  using Kind = kv::WatchEvent::Kind;
  switch (kind) {
    case Kind::kPut:
      return v1::WatchEvent::PUT;
    case Kind::kDelete:
      return v1::WatchEvent::DELETE;
    case Kind::kExpired:
      return v1::WatchEvent::EXPIRED;
    case Kind::kTouched:
      return v1::WatchEvent::TOUCHED;
    case Kind::kSynced:
      return v1::WatchEvent::SYNCED;
    case Kind::kReset:
      return v1::WatchEvent::RESET;
  }
  return v1::WatchEvent::KIND_UNSPECIFIED;
}

}  // namespace

absl::Status DecodeRequest(v1::GetRequest* in, kv::Request* out) {
  out->action = kv::Action::kGet;
  DecodeView(in->view(), &out->options);
  out->stale = in->consistency() == v1::STALE;
  out->key = std::move(*in->mutable_key());
  return absl::OkStatus();
}
absl::Status DecodeRequest(v1::PutRequest* in, kv::Request* out) {
  if (in->blind()) out->options.Set(kv::Option::kBlind);
  return DecodeWrite(kv::Action::kPut, in, out);
}
absl::Status DecodeRequest(v1::DeleteRequest* in, kv::Request* out) {
  return DecodeWrite(kv::Action::kDelete, in, out);
}
absl::Status DecodeRequest(v1::AppendRequest* in, kv::Request* out) {
  return DecodeWrite(kv::Action::kAppend, in, out);
}
absl::Status DecodeRequest(v1::CompareAndSwapRequest* in, kv::Request* out) {
  return DecodeWrite(kv::Action::kPut, in, out);
}
absl::Status DecodeRequest(v1::CompareAndDeleteRequest* in, kv::Request* out) {
  return DecodeWrite(kv::Action::kDelete, in, out);
}
absl::Status DecodeRequest(v1::OpenSessionRequest* in, kv::Request* out) {
  out->action = kv::Action::kOpenSession;
  out->group = raft::GroupId(in->group());
  return absl::OkStatus();
}

absl::Status DecodeRequest(v1::ScanRequest* in, kv::Request* out) {
  out->action = kv::Action::kScan;
  DecodeView(in->view(), &out->options);
  out->stale = in->consistency() == v1::STALE;
  out->scan = std::make_shared<kv::ScanRequest>();
  out->scan->slot = in->slot();
  out->scan->from = std::move(*in->mutable_from());
  out->scan->prefix = std::move(*in->mutable_prefix());
  out->scan->max_keys = in->max_keys();
  out->scan->max_bytes = in->max_bytes();
  out->scan->keys_only = in->keys_only();
  if (in->long_keys()) out->extension = kv::Extend();
  return absl::OkStatus();
}

absl::Status DecodeRequest(v1::ExecuteRequest* in, kv::Request* out) {
  absl::Status status = DecodeStep(in, out);
  if (status.ok()) status = DecodeIdIfWrite(in->id(), out);
  if (!status.ok()) return status;
  if (HasAtLeast(*in)) out->at_least = in->at_least();
  out->stale =
      in->consistency() == v1::STALE || (HasAtLeast(*in) && out->IsRead());
  return kv::Validate(*out);
}

absl::Status DecodeRequest(v1::TxnRequest* in, kv::Request* out) {
  kv::Transaction transaction;
  absl::Status status = CheckKnownFields(*in);
  status.Update(
      DecodeParts("if", in->mutable_comparisons(), &transaction.comparisons));
  status.Update(DecodeParts("then", in->mutable_then_operations(),
                            &transaction.branches[kv::kThen]));
  status.Update(DecodeParts("else", in->mutable_else_operations(),
                            &transaction.branches[kv::kElse]));
  if (!status.ok()) return status;
  absl::StatusOr<kv::Request> request = kv::TransactionRequest(transaction);
  if (!request.ok()) return request.status();
  *out = *std::move(request);
  if (in->turn_case() != v1::TxnRequest::TURN_NOT_SET) {
    out->turn = in->has_reserve() ? kv::Extension::Reserve::kWait
                                  : kv::Extension::Reserve::kEnd;
    out->holder = in->has_reserve() ? in->reserve() : in->release();
  }
  return DecodeIdIfWrite(in->id(), out);
}

absl::Status DecodeRequest(v1::WatchRequest* in, kv::WatchOptions* out) {
  if (absl::Status known = CheckKnownFields(*in); !known.ok()) return known;
  if (in->keys_case() == v1::WatchRequest::KEYS_NOT_SET) {
    return absl::InvalidArgumentError(
        "a watch needs a key or a prefix; an empty prefix means all keys");
  }
  out->exact = in->has_key();
  out->prefix =
      std::move(out->exact ? *in->mutable_key() : *in->mutable_prefix());
  out->list = in->list();
  out->relist = in->relist();
  out->cursor = std::move(*in->mutable_cursor());
  return absl::OkStatus();
}

absl::Status DecodeRequest(const v1::RangeRequest& in, kv::Request* out) {
  kv::ScanRequest range;
  absl::Status status = DecodeBounds(in, &range);
  range.max_keys = in.max_keys();
  range.max_bytes = in.max_bytes();
  range.keys_only = in.keys_only();
  range.reverse = in.reverse();
  *out = kv::RangeRequest(std::move(range), in.consistency() == v1::STALE);
  DecodeView(in.view(), &out->options);
  return status;
}

absl::Status DecodeRequest(const v1::CountRangeRequest& in, RangeTask* out) {
  out->kind = kv::KeyWalk::Kind::kCount;
  DecodeView(in.view(), &out->options);
  out->stale = in.consistency() == v1::STALE;
  return DecodeBounds(in, &out->range);
}

absl::Status DecodeRequest(const v1::DeleteRangeRequest& in, RangeTask* out) {
  out->kind = kv::KeyWalk::Kind::kDelete;
  absl::Status status = DecodeBounds(in, &out->range);
  if (!status.ok() || in.unbounded()) return status;
  return CheckBoundsOfDeletion({in.prefix(), in.from(), in.to()});
}

absl::Status DecodeRequest(v1::ViewRequest* in, kv::Request* out) {
  const kv::Millis ttl = in->ttl_ms() != 0 ? in->ttl_ms() : kv::kDefaultViewTtl;
  *out = kv::ViewRequest({in->view(), in->close() ? 0 : ttl});
  return CheckKnownFields(*in);
}

absl::Status DecodeRequest(v1::Operation* in, kv::Request* out) {
  switch (in->kind_case()) {
    case v1::Operation::kGet:
      return DecodeRequest(in->mutable_get(), out);
    case v1::Operation::kPut:
      return DecodeRequest(in->mutable_put(), out);
    case v1::Operation::kDelete:
      return DecodeRequest(in->mutable_delete_(), out);
    case v1::Operation::kAppend:
      return DecodeRequest(in->mutable_append(), out);
    case v1::Operation::kCompareAndSwap:
      return DecodeRequest(in->mutable_compare_and_swap(), out);
    case v1::Operation::kCompareAndDelete:
      return DecodeRequest(in->mutable_compare_and_delete(), out);
    case v1::Operation::kOpenSession:
      return DecodeRequest(in->mutable_open_session(), out);
    case v1::Operation::kScan:
      return DecodeRequest(in->mutable_scan(), out);
    case v1::Operation::kExecute:
      return DecodeRequest(in->mutable_execute(), out);
    case v1::Operation::kTxn:
      return DecodeRequest(in->mutable_txn(), out);
    case v1::Operation::KIND_NOT_SET:
      break;
  }
  return absl::InvalidArgumentError("the operation has no type");
}

void EncodeResponse(kv::Result* in, v1::ExecuteResponse* out) {
  EncodeValue(in, out);
  out->set_version_differs(in->label.IsConditional() && !in->swapped);
  if (in->read_floor != 0) {
    out->set_read_floor(std::max(in->version, in->read_floor));
  }
}
void EncodeResponse(kv::Result* in, v1::GetResponse* out) {
  EncodeValue(in, out);
}
void EncodeResponse(kv::Result* in, v1::TxnResponse* out) {
  out->set_succeeded(in->transaction->succeeded);
  for (kv::StepResult& step : in->transaction->results) {
    EncodeValue(&step, out->add_results());
  }
}
void EncodeResponse(kv::Result* in, v1::WriteResponse* out) {
  out->set_existed(in->found);
  out->set_old_value(std::move(in->value));
  out->set_version(in->version);
  out->set_swapped(in->swapped);
  out->set_hash(in->is_hash());
  if (kv::IsCollection(in->type)) out->set_collection(kv::NameOf(in->type));
}
void EncodeResponse(kv::Result* in, v1::OpenSessionResponse* out) {
  out->set_session(in->session);
}

void EncodeResponse(kv::Result* in, v1::ViewResponse* out) {
  out->set_view(in->version);
}

void EncodeResponse(kv::Result* in, v1::ScanResponse* out) {
  if (in->page == nullptr) return;
  kv::ScanPage& page = *in->page;
  EncodeEntries(&page, out);
  if (!page.more) return;
  out->set_next_slot(page.next_slot);
  out->set_next_from(std::move(page.next_from));
}

void EncodeResponse(kv::Result* in, v1::RangeResponse* out) {
  kv::ScanPage& page = *in->page;
  EncodeEntries(&page, out);
  if (page.more) out->set_next_key(std::move(page.next_from));
  EncodeCost(page.method.value_or(kv::RangeMethod::kAllSlots),
             out->mutable_cost());
}

void EncodeResponse(const RangeProgress& in, v1::RangeJobResponse* out) {
  out->set_keys(in.keys);
  out->set_more(in.more);
  out->set_next_key(in.next_key);
  EncodeCost(in.method, out->mutable_cost());
}

void EncodeError(const kv::Result& in, v1::Error* out) {
  // ErrorCode lacks two codes, which flags tell from those that it has.
  kv::Code code = in.code;
  if (code == kv::Code::kOverQuota) code = kv::Code::kDenied;
  if (code == kv::Code::kWrongType) code = kv::Code::kNotANumber;
  out->set_code(static_cast<v1::ErrorCode>(kv::Describe(code).wire));
  out->set_message(in.message);
  out->set_leader(in.leader);
  out->set_map_epoch(in.map_epoch);
  if (in.group != raft::kNoGroup) out->set_group(in.group.value());
  out->set_settled(in.settled);
  out->set_over_quota(in.code == kv::Code::kOverQuota);
  out->set_wrong_type(in.code == kv::Code::kWrongType);
}

void EncodeResult(kv::Result* in, v1::OperationResult* out) {
  out->set_tag(in->tag);
  if (in->ok()) return EncodeSuccess(in, out);
  EncodeError(*in, out->mutable_error());
}

void EncodeEvent(kv::WatchEvent* in, v1::WatchEvent* out) {
  out->set_kind(EncodeKind(in->kind));
  out->set_key(std::move(in->key));
  EncodeItem(in, out);
  out->set_listed(in->listed);
}

grpc::Status ToStatus(const kv::Result& reply) {
  // To gRPC users DATA_LOSS means corruption, not a cursor that is too old.
  if (reply.code == kv::Code::kGone)
    return {grpc::StatusCode::OUT_OF_RANGE, reply.message};
  return {static_cast<grpc::StatusCode>(kv::Describe(reply.code).status),
          reply.message};
}

}  // namespace kv739::server
