// Admin.SetToken, RemoveToken, ListTokens and RevokeCertificates.
#include <algorithm>
#include <ranges>
#include <set>
#include <string>

#include "kv/directory/directory.h"
#include "server/rpc/admin_answer.h"
#include "server/rpc/admin_service.h"

namespace kv739::server {
namespace {

absl::StatusOr<kv::AccessToken> TokenOf(const v1::Token& in) {
  kv::AccessToken token;
  token.name = in.name();
  token.hash = in.hash();
  token.expires_unix = in.expires_unix();
  for (const v1::Grant& grant : in.grants()) {
    const absl::StatusOr<Role> role = ParseRole(grant.role());
    if (!role.ok()) return role.status();
    token.grants.push_back({*role, grant.prefix()});
  }
  absl::Status sound = kv::CheckToken(token);
  if (!sound.ok()) return sound;
  return token;
}

}  // namespace

void AdminService::SetToken(
    UnaryCall<v1::SetTokenRequest, v1::SetTokenResponse>* call) {
  if (loop_->dispatcher()->access().tls() == nullptr) {
    return call->Finish(grpc::Status(
        grpc::StatusCode::FAILED_PRECONDITION,
        "this cluster is open, so a token would restrict nobody; close it "
        "with `kv739 cert cluster` first"));
  }
  Change(call,
         [requested = call->request().token()](
             const kv::ClusterMap&) -> absl::StatusOr<kv::DirectoryChange> {
           const absl::StatusOr<kv::AccessToken> token = TokenOf(requested);
           if (!token.ok()) return token.status();
           return kv::SetToken{*token};
         });
}

void AdminService::RemoveToken(
    UnaryCall<v1::RemoveTokenRequest, v1::RemoveTokenResponse>* call) {
  Change(call,
         [name = call->request().name()](
             const kv::ClusterMap& map) -> absl::StatusOr<kv::DirectoryChange> {
           const bool there = std::any_of(map.tokens.begin(), map.tokens.end(),
                                          [&](const kv::AccessToken& token) {
                                            return token.name == name;
                                          });
           if (!there)
             return absl::NotFoundError("there is no token with that name");
           return kv::RemoveToken{name};
         });
}

void AdminService::RevokeCertificates(
    UnaryCall<v1::RevokeCertificatesRequest, v1::RevokeCertificatesResponse>*
        call) {
  const auto ids =
      std::ranges::to<std::set<std::string>>(call->request().ids());
  Change(call,
         [change = kv::AddRevocations{{ids.begin(), ids.end()}}](
             const kv::ClusterMap& /*map*/)
             -> absl::StatusOr<kv::DirectoryChange> {
           absl::Status sound = kv::CheckRevocations(change.ids);
           if (!sound.ok()) return sound;
           return change;
         });
}

void AdminService::ListTokens(
    UnaryCall<v1::ListTokensRequest, v1::ListTokensResponse>* call) {
  for (const kv::AccessToken& token : loop_->handler()->map()->tokens) {
    v1::Token* const out = call->response().add_tokens();
    out->set_name(token.name);
    out->set_expires_unix(token.expires_unix);
    for (const Grant& grant : token.grants) {
      v1::Grant* const g = out->add_grants();
      g->set_role(RoleName(grant.role));
      g->set_prefix(grant.prefix);
    }
  }
  call->Finish(grpc::Status::OK);
}

}  // namespace kv739::server
