// lib739kv's calls as the command uses them, over a map in this process. Being
// in the program, they are found before those of the shared library. Keys that
// begin with "error" fail with the code behind it: "error-4". A page of a scan
// holds two keys at most.
#include <algorithm>
#include <cstdlib>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "client/lib739kv.h"

struct kv739_client {
  std::map<std::string, std::pair<std::string, uint64_t>> values;
  uint64_t version = 116911111111111111;
};
struct kv739_scan_result {
  std::vector<std::pair<std::string, std::pair<std::string, uint64_t>>> entries;
  bool more = false;
};
struct kv739_result {
  bool found = false;
  std::string value;
  uint64_t version = 0;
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
  return new kv739_result{true, found->second.first, found->second.second};
}

}  // namespace

extern "C" {

int kv739_open_secure(const char*, const kv739_options*, const kv739_security*,
                      kv739_client** client) {
  *client = new kv739_client;
  return KV739_OK;
}
void kv739_close(kv739_client* client) { delete client; }
const char* kv739_last_error() { return "the library says why"; }
void kv739_result_free(kv739_result* result) { delete result; }
int kv739_result_found(const kv739_result* result) { return result->found; }
const char* kv739_result_value(const kv739_result* result, size_t* length) {
  *length = result->value.size();
  return result->value.c_str();
}
uint64_t kv739_result_version(const kv739_result* result) {
  return result->version;
}

int64_t kv739_result_ttl_ms(const kv739_result*) { return 0; }
int kv739_result_is_hash(const kv739_result*) { return 0; }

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

// Only deletes. The key "k/unknown" has an unknown outcome.
int kv739_client_batch(kv739_client* client, const kv739_operation* operations,
                       size_t count, int, int* codes, kv739_result**) {
  int first_error = KV739_OK;
  for (size_t n = 0; n < count; ++n) {
    const Slice key(operations[n].key.data, operations[n].key.length);
    codes[n] = client->values.erase(key.text) == 1 ? 0 : 1;
    if (key.text == "k/unknown") first_error = codes[n] = KV739_E_UNKNOWN;
  }
  return first_error;
}

int kv739_client_scan(kv739_client* client, const void* prefix,
                      size_t prefix_length, size_t max_keys, int flags,
                      kv739_scan_cursor* cursor, int,
                      kv739_scan_result** result) {
  constexpr size_t kPageKeys = 2;
  const Slice wanted(prefix, prefix_length);
  if (const int code = Failure(wanted); code != 0) return code;
  auto* page = new kv739_scan_result;
  const size_t most = max_keys == 0 ? kPageKeys : std::min(kPageKeys, max_keys);
  auto it = client->values.lower_bound(
      std::string(cursor->from, cursor->from_length));
  for (; it != client->values.end() && page->entries.size() < most; ++it) {
    if (!absl::StartsWith(it->first, wanted.text)) continue;
    page->entries.push_back(*it);
    if ((flags & KV739_SCAN_KEYS_ONLY) != 0) {
      page->entries.back().second.first.clear();
    }
  }
  page->more = it != client->values.end();
  if (page->more) {
    cursor->from_length = static_cast<unsigned>(it->first.size());
    it->first.copy(cursor->from, sizeof(cursor->from));
  }
  *result = page;
  return KV739_OK;
}
void kv739_scan_result_free(kv739_scan_result* page) { delete page; }
size_t kv739_scan_result_count(const kv739_scan_result* page) {
  return page->entries.size();
}
int kv739_scan_result_more(const kv739_scan_result* page) { return page->more; }
const char* kv739_scan_result_key(const kv739_scan_result* page, size_t index,
                                  size_t* length) {
  *length = page->entries[index].first.size();
  return page->entries[index].first.c_str();
}
const char* kv739_scan_result_value(const kv739_scan_result* page, size_t index,
                                    size_t* length) {
  *length = page->entries[index].second.first.size();
  return page->entries[index].second.first.c_str();
}
uint64_t kv739_scan_result_version(const kv739_scan_result* page,
                                   size_t index) {
  return page->entries[index].second.second;
}
int64_t kv739_scan_result_ttl_ms(const kv739_scan_result*, size_t) { return 0; }
int kv739_scan_result_is_hash(const kv739_scan_result*, size_t) { return 0; }

}  // extern "C"
