#include "client/engine/key_scope.h"

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/base/key_prefix.h"
#include "kv/request/request_keys.h"

namespace kv739::client {
namespace {

absl::Status PrefixKey(absl::string_view prefix, const kv::Request& request,
                       std::string* key) {
  // The server checks the size of a long key.
  if (request.extension != nullptr) {
    *key = kv::WithOwner(*key, absl::StrCat(prefix, kv::OwnerOfKey(*key)));
    return absl::OkStatus();
  }
  if (prefix.size() + key->size() > kv::kMaxKeyBytes) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the key has ", key->size(), " bytes, and the namespace's prefix adds ",
        prefix.size(), "; the limit for both together is ", kv::kMaxKeyBytes));
  }
  key->insert(0, prefix.data(), prefix.size());
  return absl::OkStatus();
}

// No key is long enough to tell a longer bound from its start.
std::string PrefixBound(absl::string_view prefix, const kv::Request& request,
                        absl::string_view bound) {
  const kv::RequestLimits limits{.extended = request.extension != nullptr};
  return absl::StrCat(prefix, bound).substr(0, limits.longest_key() + 1);
}

absl::Status PrefixPage(absl::string_view prefix, kv::Request* request) {
  auto scan = std::make_shared<kv::ScanRequest>(*request->scan);
  absl::Status status;
  if (request->IsRange()) {
    if (scan->from.empty()) scan->from.push_back('\0');
    scan->from = PrefixBound(prefix, *request, scan->from);
    scan->to = scan->to.empty() ? kv::PrefixEnd(prefix)
                                : PrefixBound(prefix, *request, scan->to);
  } else {
    status = PrefixKey(prefix, *request, &scan->prefix);
    if (!scan->from.empty()) {
      status.Update(PrefixKey(prefix, *request, &scan->from));
      scan->slot = kv::HashSlotOf(scan->from);  // see kv::FirstSlotOfScan()
    }
  }
  if (status.ok()) request->scan = std::move(scan);
  return status;
}

}  // namespace

absl::Status AddKeyPrefix(absl::string_view prefix, kv::Request* request) {
  if (request->IsPaged()) return PrefixPage(prefix, request);
  absl::Status status;
  const std::string reserved = request->TakesTurn() ? request->key : "";
  kv::ChangeEachKey(request, [&](std::string* key, kv::Step* /*step*/) {
    status.Update(PrefixKey(prefix, *request, key));
  });
  if (!reserved.empty()) request->key = absl::StrCat(prefix, reserved);
  // The longer keys count towards the size of a transaction.
  if (request->IsTransaction() && request->bytes() > kv::kMaxTransactionBytes)
    status.Update(kv::Validate(*request));
  return status;
}

void RemoveKeyPrefix(absl::string_view prefix, kv::ScanPage* page) {
  std::erase_if(page->entries, [prefix](const kv::ScanPage::Entry& entry) {
    return entry.key == prefix;
  });
  for (kv::ScanPage::Entry& entry : page->entries) {
    entry.key.erase(0, prefix.size());
  }
  page->next_from = std::string(absl::StripPrefix(page->next_from, prefix));
}

}  // namespace kv739::client
