// The fields of results, scan entries and events. Those of NULL, and of an
// index beyond the page, are empty.
#include "client/api/results.h"

namespace kv739::client {
namespace {

template <typename T>
const T& OrEmpty(const T* given) {
  if (given != nullptr) return *given;
  static const T* const kEmpty = new T;
  return *kEmpty;
}

const kv::ScanPage::Entry& EntryOf(const kv739_scan_result* result,
                                   size_t index) {
  const bool exists = index < kv739_scan_result_count(result);
  return OrEmpty(exists ? &result->page->entries[index] : nullptr);
}

const char* BytesOf(const std::string& bytes, size_t* length) {
  if (length != nullptr) *length = bytes.size();
  return bytes.c_str();
}

// A listing has the roots of collections.
const char* ValueBytesOf(const kv::Item& item, size_t* length) {
  return BytesOf(OrEmpty(kv::IsCollection(item.type) ? nullptr : &item).value,
                 length);
}

const char* CollectionOf(const kv::Item& item) {
  return kv::IsCollection(item.type) ? kv::NameOf(item.type) : nullptr;
}

}  // namespace
}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

int kv739_result_found(const kv739_result* result) {
  return OrEmpty(result).found ? 1 : 0;
}
int kv739_event_listed(const kv739_event* event) {
  return OrEmpty(event).listed ? 1 : 0;
}

const char* kv739_scan_result_key(const kv739_scan_result* result, size_t index,
                                  size_t* length) {
  return BytesOf(EntryOf(result, index).key, length);
}
const char* kv739_event_key(const kv739_event* event, size_t* length) {
  return BytesOf(OrEmpty(event).key, length);
}

const char* kv739_result_value(const kv739_result* result, size_t* length) {
  return BytesOf(OrEmpty(result).value, length);
}
const char* kv739_scan_result_value(const kv739_scan_result* result,
                                    size_t index, size_t* length) {
  return ValueBytesOf(EntryOf(result, index), length);
}
const char* kv739_event_value(const kv739_event* event, size_t* length) {
  return BytesOf(OrEmpty(event).value, length);
}

uint64_t kv739_result_version(const kv739_result* result) {
  return OrEmpty(result).version;
}
uint64_t kv739_scan_result_version(const kv739_scan_result* result,
                                   size_t index) {
  return EntryOf(result, index).version;
}
uint64_t kv739_event_version(const kv739_event* event) {
  return OrEmpty(event).version;
}

int64_t kv739_result_ttl_ms(const kv739_result* result) {
  return static_cast<int64_t>(OrEmpty(result).ttl_ms);
}
int64_t kv739_scan_result_ttl_ms(const kv739_scan_result* result,
                                 size_t index) {
  return static_cast<int64_t>(EntryOf(result, index).ttl_ms);
}
int64_t kv739_event_ttl_ms(const kv739_event* event) {
  return static_cast<int64_t>(OrEmpty(event).ttl_ms);
}

uint64_t kv739_result_expiry(const kv739_result* result) {
  return OrEmpty(result).expiry;
}
uint64_t kv739_scan_result_expiry(const kv739_scan_result* result,
                                  size_t index) {
  return EntryOf(result, index).expiry;
}
uint64_t kv739_event_expiry(const kv739_event* event) {
  return OrEmpty(event).expiry;
}

int kv739_result_is_hash(const kv739_result* result) {
  return OrEmpty(result).is_hash() ? 1 : 0;
}
int kv739_scan_result_is_hash(const kv739_scan_result* result, size_t index) {
  return EntryOf(result, index).is_hash() ? 1 : 0;
}
int kv739_event_is_hash(const kv739_event* event) {
  return OrEmpty(event).is_hash() ? 1 : 0;
}

const char* kv739_result_collection(const kv739_result* result) {
  return CollectionOf(OrEmpty(result));
}
const char* kv739_scan_result_collection(const kv739_scan_result* result,
                                         size_t index) {
  return CollectionOf(EntryOf(result, index));
}
const char* kv739_event_collection(const kv739_event* event) {
  return CollectionOf(OrEmpty(event));
}

}  // extern "C"
