#include "server/frontend/grpc/operation_codec.h"

#include <array>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"

namespace kv739::server {
namespace {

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
  out->session = in->id().session();
  out->sequence = in->id().sequence();
  out->floor = in->id().floor();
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

}  // namespace

absl::Status DecodeRequest(v1::GetRequest* in, kv::Request* out) {
  out->action = kv::Action::kGet;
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
  out->stale = in->consistency() == v1::STALE;
  out->scan = std::make_shared<kv::ScanRequest>();
  out->scan->slot = in->slot();
  out->scan->from = std::move(*in->mutable_from());
  out->scan->prefix = std::move(*in->mutable_prefix());
  out->scan->max_keys = in->max_keys();
  out->scan->max_bytes = in->max_bytes();
  out->scan->keys_only = in->keys_only();
  return absl::OkStatus();
}

absl::Status DecodeRequest(v1::ExecuteRequest* in, kv::Request* out) {
  const std::optional<kv::Action> action = kv::ActionFromWire(in->action());
  if (!action || !kv::Step{*action}.HasKey()) {
    return absl::InvalidArgumentError(
        absl::StrCat("this server does not know the action ",
                     static_cast<int>(in->action())));
  }
  const auto& unknown =
      v1::ExecuteRequest::GetReflection()->GetUnknownFields(*in);
  if (!unknown.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("this server does not know field ",
                     unknown.field(0).number(), " of ExecuteRequest"));
  }
  DecodeWrite(*action, in, out).IgnoreError();
  if (!out->IsWrite() && out->session != 0) {
    return absl::InvalidArgumentError("only writes take a WriteId");
  }
  out->stale = in->consistency() == v1::STALE;
  DecodeOptions(*in, &out->options);
  return kv::Validate(*out);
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
    case v1::Operation::KIND_NOT_SET:
      break;
  }
  return absl::InvalidArgumentError("the operation has no type");
}

void EncodeResponse(kv::Result* in, v1::ExecuteResponse* out) {
  out->set_found(in->found);
  out->set_value(std::move(in->value));
  out->set_version(in->version);
  out->set_version_differs(in->label.IsConditional() && !in->swapped);
}
void EncodeResponse(kv::Result* in, v1::GetResponse* out) {
  out->set_found(in->found);
  out->set_value(std::move(in->value));
  out->set_version(in->version);
}
void EncodeResponse(kv::Result* in, v1::WriteResponse* out) {
  out->set_existed(in->found);
  out->set_old_value(std::move(in->value));
  out->set_version(in->version);
  out->set_swapped(in->swapped);
}
void EncodeResponse(kv::Result* in, v1::OpenSessionResponse* out) {
  out->set_session(in->session);
}

void EncodeResponse(kv::Result* in, v1::ScanResponse* out) {
  if (in->page == nullptr) return;
  kv::ScanPage& page = *in->page;
  out->mutable_entries()->Reserve(static_cast<int>(page.entries.size()));
  for (kv::ScanPage::Entry& entry : page.entries) {
    v1::ScanResponse::Entry* to = out->add_entries();
    to->set_key(std::move(entry.key));
    to->set_value(std::move(entry.value));
    to->set_version(entry.version);
  }
  out->set_more(page.more);
  if (!page.more) return;
  out->set_next_slot(page.next_slot);
  out->set_next_from(std::move(page.next_from));
}

void EncodeError(const kv::Result& in, v1::Error* out) {
  out->set_code(static_cast<v1::ErrorCode>(kv::Describe(in.code).wire));
  out->set_message(in.message);
  out->set_leader(in.leader);
  out->set_map_epoch(in.map_epoch);
  if (in.group != raft::kNoGroup) out->set_group(in.group.value());
  out->set_settled(in.settled);
}

void EncodeResult(kv::Result* in, v1::OperationResult* out) {
  out->set_tag(in->tag);
  if (!in->ok()) {
    EncodeError(*in, out->mutable_error());
  } else if (in->general) {
    EncodeResponse(in, out->mutable_execute());
  } else if (in->label.action == kv::Action::kScan) {
    EncodeResponse(in, out->mutable_scan());
  } else if (in->label.IsRead()) {
    EncodeResponse(in, out->mutable_get());
  } else if (in->label.action == kv::Action::kOpenSession) {
    EncodeResponse(in, out->mutable_open_session());
  } else {
    EncodeResponse(in, out->mutable_write());
  }
}

grpc::Status ToStatus(const kv::Result& reply) {
  return {static_cast<grpc::StatusCode>(kv::Describe(reply.code).status),
          reply.message};
}

}  // namespace kv739::server
