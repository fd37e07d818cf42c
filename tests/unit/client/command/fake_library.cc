// lib739kv's calls as the command uses them, over a map in this process. Being
// in the program, they are found before those of the shared library. Keys that
// begin with "error" fail with the code behind it: "error-4". A page of a scan
// holds two keys at most. No view opens while the key "no-view" exists.
#include <algorithm>
#include <cstdlib>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "client/api/errors.h"
#include "client/api/requests.h"
#include "client/api/results.h"
#include "kv/request/transaction.h"

struct kv739_client {
  std::map<std::string, std::pair<std::string, uint64_t>> values;
  uint64_t version = 116911111111111111;
};

namespace {

struct Slice {
  Slice(const void* data, size_t length)
      : text(static_cast<const char*>(data), length) {}
  std::string text;
};

int Failure(const Slice& key) {
  return absl::StartsWith(key.text, "error")
             ? std::atoi(key.text.c_str() + sizeof("error") - 1)
             : 0;
}

// What is there before a write.
kv739_result* Find(kv739_client* client, const Slice& key) {
  const auto found = client->values.find(key.text);
  if (found == client->values.end()) return new kv739_result;
  return new kv739_result{{{found->second.first, found->second.second}, true}};
}

}  // namespace

extern "C" {

int kv739_open_sized(const char*, const kv739_options*, const kv739_security*,
                     size_t, kv739_client** client) {
  *client = new kv739_client;
  return KV739_OK;
}
int kv739_client_view_open(kv739_client* client, int64_t, int,
                           kv739_client** view) {
  if (client->values.contains("no-view")) return KV739_E_UNAVAILABLE;
  *view = new kv739_client(*client);
  return KV739_OK;
}
void kv739_close(kv739_client* client) { delete client; }
const char* kv739_last_error() { return "the library says why"; }

int kv739_client_execute(kv739_client* client, const kv739_request* request,
                         int, kv739_result** result) {
  const Slice key(request->key.data, request->key.length);
  if (const int code = Failure(key); code != 0) return code;
  kv739_result* const old = *result = Find(client, key);
  const int existed = old->found ? 0 : 1;
  const bool conditional = (request->options & KV739_OPTION_IF_VERSION) != 0;
  if (request->action == KV739_ACTION_GET) return existed;
  if (conditional && old->version != request->if_version) return 1;
  if (request->action == KV739_ACTION_DELETE) {
    if (client->values.erase(key.text) == 1) old->version = ++client->version;
    return existed;
  }
  std::string value = request->action == KV739_ACTION_APPEND ? old->value : "";
  value += Slice(request->value.data, request->value.length).text;
  old->version = ++client->version;
  client->values[key.text] = {std::move(value), old->version};
  return conditional ? 0 : existed;
}

int kv739_client_get(kv739_client* client, const void* key, size_t key_length,
                     int, kv739_result** result) {
  *result = Find(client, Slice(key, key_length));
  return (*result)->found ? 0 : 1;
}

}  // extern "C"

namespace kv739::client {
namespace {

std::shared_ptr<kv::ScanPage> ScanMap(const kv739_client& client,
                                      const kv::ScanRequest& scan) {
  constexpr uint32_t kPageKeys = 2;
  auto page = std::make_shared<kv::ScanPage>();
  const size_t most = std::min(kPageKeys, scan.key_limit());
  auto it = client.values.lower_bound(scan.from);
  for (; it != client.values.end() && page->entries.size() < most; ++it) {
    if (!absl::StartsWith(it->first, scan.prefix)) continue;
    kv::ScanPage::Entry& entry = page->entries.emplace_back();
    entry.key = it->first;
    entry.value = scan.keys_only ? "" : it->second.first;
    entry.version = it->second.second;
  }
  page->more = it != client.values.end();
  if (page->more) {
    page->next_slot = 0;
    page->next_from = it->first;
  }
  return page;
}

}  // namespace

// Only scans, ranges without an upper bound, and transactions of deletes. One
// with the key "k/unknown" has an unknown outcome.
int Execute(kv739_client* handle, kv::Request request, int /*timeout_ms*/,
            kv::Result* result, ScanAhead* /*ahead*/) {
  *result = {};
  if (request.IsPaged()) {
    const std::string& start =
        request.IsRange() ? request.scan->from : request.scan->prefix;
    const int code = Failure({start.data(), start.size()});
    if (code != 0) result->code = kv::Code::kInternal;
    result->page = ScanMap(*handle, *request.scan);
    return code;
  }
  const kv::Transaction& deletes = *request.As<kv::Transaction>();
  kv::BranchOutcome outcome;
  bool unknown = false;
  for (const kv::Step& step : deletes.branches[kv::kThen]) {
    outcome.results.emplace_back().found = handle->values.erase(step.key) == 1;
    unknown |= step.key == "k/unknown";
  }
  *result = unknown ? kv::Failure(kv::Code::kUnknown, "")
                    : kv::ResultOfTransaction(kv::kThen, outcome);
  return unknown ? KV739_E_UNKNOWN : KV739_OK;
}

PendingRequest Begin(kv739_client* handle, kv::Request request,
                     int timeout_ms) {
  kv::Result outcome;
  const int code = Execute(handle, std::move(request), timeout_ms, &outcome);
  return [code, outcome](kv::Result* result) {
    *result = outcome;
    return code;
  };
}

int Submit(kv739_client* /*handle*/, kv::Request /*request*/,
           int /*timeout_ms*/, kv739_callback /*done*/, void* /*context*/) {
  return KV739_E_INVALID;
}

int Fail(int code, std::string /*message*/, kv::Code /*reason*/) {
  return code;
}

kv::Code LastReason() { return kv::Code::kOk; }

}  // namespace kv739::client
