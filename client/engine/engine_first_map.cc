// Operations that cannot go by the map that the cluster file implies. In a
// client with a namespace all wait until a map has told the prefix, which then
// stays the same for the client's life.
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "client/engine/engine.h"
#include "client/engine/key_scope.h"

namespace kv739::client {
namespace {

// A server may not have heard of a new namespace yet.
constexpr int kMapsWithoutNamespace = 5;
// Each silent server costs kMapTimeout before the next is asked.
constexpr int kSilentServers = 2;

kv::Result NamespaceFailure(const kv::ClusterMap& map,
                            const std::string& name) {
  const std::string named =
      absl::StrCat("namespace \"", absl::CHexEscape(name), "\"");
  if (kv::FindNamespace(map.namespaces, name) != nullptr) {
    return kv::Failure(kv::Code::kDenied,
                       "this client has no role for any key of " + named);
  }
  return kv::Failure(
      kv::Code::kInvalidArgument,
      named +
          " does not exist; see `kv739 namespace list`, or create it with "
          "`kv739 namespace add`");
}

}  // namespace

bool Engine::NeedsFirstMap(const kv::Request& request) const {
  return router_.epoch() == 0 && failed_first_maps_ <= kSilentServers &&
         (request.at_least || request.of_batch || read_token_.imported() ||
          (request.stale && !options_.zone.empty()));
}

void Engine::AwaitMap(const OperationPtr& operation,
                      std::vector<OperationPtr>* among) {
  if (operation->connect_by != kNever) {
    operation->connect_by += kSilentServers * kMapTimeout;
  }
  among->push_back(operation);
  ArmNext(operation);
  map_fetcher_.Want();
  AskForHellos(raft::kNoGroup);
  MaybeFetchMap();
}

// Without a map they are correct too, but may go to other servers.
void Engine::OnFirstMap() {
  if (router_.epoch() == 0 && ++failed_first_maps_ <= kSilentServers) {
    map_fetcher_.Want();
    return;
  }
  for (const OperationPtr& operation : std::exchange(awaiting_map_, {})) {
    if (operation->phase != Phase::kDone) Route(operation);
  }
}

bool Engine::FindKeyPrefix() {
  if (!key_prefix_.empty()) return true;
  const kv::Namespace* found =
      kv::FindNamespace(router_.map().namespaces, options_.key_namespace);
  // A server leaves out the prefix for a client that may not read it.
  if (found != nullptr) key_prefix_ = found->prefix;
  return !key_prefix_.empty();
}

void Engine::EnterNamespace(const OperationPtr& operation) {
  if (!FindKeyPrefix()) {
    return AwaitMap(operation, &awaiting_prefix_);
  }
  const absl::Status status =
      AddKeyPrefix(key_prefix_, &operation->mutable_request());
  if (!status.ok()) {
    return FinishFailed(operation, kv::Code::kInvalidArgument,
                        std::string(status.message()));
  }
  operation->prefix_bytes = key_prefix_.size();
  Route(operation);
}

void Engine::ResolveNamespace(bool got_map) {
  std::erase_if(awaiting_prefix_, [](const OperationPtr& operation) {
    return operation->phase == Phase::kDone;
  });
  const bool found = FindKeyPrefix();
  if (got_map && router_.epoch() != 0) ++maps_without_prefix_;
  if (!found && maps_without_prefix_ < kMapsWithoutNamespace) {
    if (!awaiting_prefix_.empty()) map_fetcher_.Want();
    return;
  }
  maps_without_prefix_ = 0;
  for (const OperationPtr& operation : std::exchange(awaiting_prefix_, {})) {
    if (found) {
      EnterNamespace(operation);
    } else {
      Finish(operation,
             NamespaceFailure(router_.map(), options_.key_namespace));
    }
  }
}

}  // namespace kv739::client
