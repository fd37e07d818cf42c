#include "server/rpc/callers.h"

#include "absl/strings/string_view.h"
#include "proto/grpc_tls.h"

namespace kv739::server {

void Callers::SetConnections(
    std::shared_ptr<GrpcConnections> connections,
    std::shared_ptr<const ClientDescriptors> descriptors) {
  certificates_.SetConnections(connections);
  connections_ = std::move(connections);
  descriptors_ = std::move(descriptors);
}

absl::StatusOr<Caller> Callers::Of(const grpc::ServerContextBase& context) {
  const auto requester = PassedOn(context);
  if (!requester) return Sender(context);
  if (!requester->ok()) return requester->status();
  return (*requester)->caller;
}

std::string Callers::From(const grpc::ServerContextBase& context) {
  const auto requester = PassedOn(context);
  return requester && requester->ok() ? (*requester)->from : context.peer();
}

std::optional<absl::StatusOr<Requester>> Callers::PassedOn(
    const grpc::ServerContextBase& context) {
  const auto said = context.client_metadata().find(kRequesterMetadata);
  if (said == context.client_metadata().end() || access_->tls() == nullptr) {
    return std::nullopt;
  }
  const absl::StatusOr<Caller> sender = Sender(context);
  if (!sender.ok()) return sender.status();
  return access_->PassedOn({*sender, context.peer()},
                           {said->second.data(), said->second.size()});
}

absl::StatusOr<Caller> Callers::Sender(const grpc::ServerContextBase& context) {
  const auto authorization = context.client_metadata().find("authorization");
  if (authorization != context.client_metadata().end()) {
    return access_->OfHeader(absl::string_view(authorization->second.data(),
                                               authorization->second.size()));
  }
  if (access_->tls() == nullptr) return Caller();
  return certificates_.Of(context, access_->tls().get());
}

absl::Status Callers::Claim(const grpc::ServerContextBase& context,
                            const Caller& caller, bool is_admin_call) {
  // Without TLS, a connection that has a place has its holder too.
  if (connections_ == nullptr ||
      (access_->tls() == nullptr && !descriptors_->pool().has_trials())) {
    return absl::OkStatus();
  }
  // The connection of a forwarded call belongs to the server.
  const bool forwarded = context.client_metadata().contains(kRequesterMetadata);
  return connections_->Claim(
      context.peer(), forwarded ? Sender(context).value_or(nullptr) : caller,
      is_admin_call);
}

void Callers::CloseIfStale(const grpc::ServerContextBase& context,
                           const Caller& caller) {
  if (access_->IsStale(caller)) certificates_.Close(context);
}

absl::Status Callers::Check(const grpc::ServerContextBase& context,
                            CallerMust what) {
  if (what == CallerMust::kNothing) return absl::OkStatus();
  const absl::StatusOr<Caller> caller = Of(context);
  if (!caller.ok()) return caller.status();
  switch (what) {
    case CallerMust::kRead:
      return access_->Check(*caller, Role::kReader);
    case CallerMust::kBeOperator:
      return access_->Check(*caller, Role::kAdmin);
    case CallerMust::kBeNode:
      return access_->Check(*caller, Role::kNode);
    case CallerMust::kBeKnown:
    case CallerMust::kNothing:
      return access_->CheckKnown(*caller);
  }
  return absl::OkStatus();
}

void Callers::NoteRefused(const grpc::ServerContextBase& context,
                          absl::string_view what, const absl::Status& why) {
  access_->Note(Of(context).value_or(nullptr), From(context), what, "", why);
}

}  // namespace kv739::server
