// Admin.AddNamespace, ChangeNamespace and RemoveNamespace.
#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"
#include "server/rpc/admin_answer.h"
#include "server/rpc/admin_service.h"

namespace kv739::server {
namespace {

using NamespacePlan = absl::StatusOr<kv::DirectoryChange>;

NamespacePlan PlanNamespaceAddition(const v1::NamespaceSettings& given) {
  const kv::NamespaceSettings settings = {
      .name = given.name(),
      .prefix = given.prefix(),
      .sorted = given.sorted(),
      .max_keys = given.max_keys(),
      .max_bytes = given.max_bytes(),
      .ttl_ms = given.ttl_ms(),
      .max_ttl_ms = given.max_ttl_ms(),
      .max_per_second = {given.max_keys_per_second(),
                         given.max_bytes_per_second()}};
  absl::Status valid = kv::CheckNamespace(settings);
  if (!valid.ok()) return valid;
  return kv::AddNamespace{settings};
}

absl::Status CheckNamespaceExists(const kv::ClusterMap& map,
                                  absl::string_view name) {
  if (kv::FindNamespace(map.namespaces, name) != nullptr) {
    return absl::OkStatus();
  }
  return absl::NotFoundError(
      absl::StrCat("there is no namespace ",
                   absl::CHexEscape(name.substr(0, kv::kMaxNamespaceNameBytes)),
                   "; see `kv739 namespace list`"));
}

NamespacePlan PlanNamespaceChange(const kv::ClusterMap& map,
                                  const v1::ChangeNamespaceRequest& request) {
  const v1::NamespaceSettings& given = request.settings();
  absl::Status exists = CheckNamespaceExists(map, given.name());
  if (!exists.ok()) return exists;
  kv::ChangeNamespace change{given.name()};
  bool all_known = true;
  for (const std::string& field : request.fields()) {
    if (field == "sorted") {
      change.sorted = given.sorted();
    } else if (field == "max_keys") {
      change.max_keys = given.max_keys();
    } else if (field == "max_bytes") {
      change.max_bytes = given.max_bytes();
    } else if (field == "ttl_ms") {
      change.ttl_ms = given.ttl_ms();
    } else if (field == "max_ttl_ms") {
      change.max_ttl_ms = given.max_ttl_ms();
    } else if (field == "max_keys_per_second") {
      change.max_keys_per_second = given.max_keys_per_second();
    } else if (field == "max_bytes_per_second") {
      change.max_bytes_per_second = given.max_bytes_per_second();
    } else {
      all_known = false;
    }
  }
  if (all_known && !request.fields().empty()) return change;
  return absl::InvalidArgumentError(
      "the fields to change must be one or more of sorted, max_keys, "
      "max_bytes, ttl_ms, max_ttl_ms, max_keys_per_second and "
      "max_bytes_per_second");
}

}  // namespace

void AdminService::AddNamespace(
    UnaryCall<v1::AddNamespaceRequest, v1::AddNamespaceResponse>* call) {
  Change(call,
         [given = call->request().settings()](const kv::ClusterMap& /*map*/) {
           return PlanNamespaceAddition(given);
         });
}

void AdminService::ChangeNamespace(
    UnaryCall<v1::ChangeNamespaceRequest, v1::ChangeNamespaceResponse>* call) {
  Change(call, [request = call->request()](const kv::ClusterMap& map) {
    return PlanNamespaceChange(map, request);
  });
}

void AdminService::RemoveNamespace(
    UnaryCall<v1::RemoveNamespaceRequest, v1::RemoveNamespaceResponse>* call) {
  Change(call,
         [name = call->request().name()](
             const kv::ClusterMap& map) -> NamespacePlan {
           absl::Status exists = CheckNamespaceExists(map, name);
           if (!exists.ok()) return exists;
           return kv::RemoveNamespace{name};
         });
}

}  // namespace kv739::server
