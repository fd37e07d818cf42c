/* The adapter of lib739kv.h in interfaces.py, whose class Program describes
 * the arguments and the output. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib739kv.h"

enum { kMaxOperations = 1000 };

static kv739_client* client;

static int Check(int code) {
  if (code >= 0) return code;
  fprintf(stderr, "%s\n", kv739_last_error());
  exit(1);
}

static void Print(const char* type, const char* key, const char* value,
                  size_t length, uint64_t version, int64_t ttl_ms,
                  uint64_t expiry, int is_hash) {
  printf("{\"type\":\"%s\",\"key\":\"%s\",", type, key);
  if (value != nullptr) {
    printf("\"value\":{\"hex\":\"");
    for (size_t i = 0; i < length; ++i) printf("%02x", (unsigned char)value[i]);
    printf("\"},");
  }
  printf("\"version\":%" PRIu64 ",\"ttl_ms\":%" PRId64 ",\"expiry\":%" PRIu64
         ",\"hash\":%d}\n",
         version, ttl_ms, expiry, is_hash);
  fflush(stdout);
}

static void PrintResult(const kv739_result* result) {
  size_t length = 0;
  const char* value = kv739_result_value(result, &length);
  Print("", "", kv739_result_found(result) ? value : nullptr, length,
        kv739_result_version(result), kv739_result_ttl_ms(result),
        kv739_result_expiry(result), kv739_result_is_hash(result));
}

static void PrintSteps(const kv739_result* result) {
  for (size_t i = 0; i < kv739_result_count(result); ++i)
    PrintResult(kv739_result_at(result, i));
}

/* Frees the page, and returns whether more follow. */
static int PrintPage(kv739_scan_result* page) {
  for (size_t i = 0; i < kv739_scan_result_count(page); ++i) {
    size_t length = 0;
    const char* value = kv739_scan_result_value(page, i, &length);
    Print("", kv739_scan_result_key(page, i, nullptr), value, length,
          kv739_scan_result_version(page, i), kv739_scan_result_ttl_ms(page, i),
          kv739_scan_result_expiry(page, i),
          kv739_scan_result_is_hash(page, i));
  }
  const int more = kv739_scan_result_more(page);
  kv739_scan_result_free(page);
  return more;
}

static kv739_slice Slice(const char* text) {
  return (kv739_slice){text, strlen(text)};
}

static kv739_request Request(const char* op, const char* key,
                             const char* value) {
  const int action = strcmp(op, "get") == 0      ? KV739_ACTION_GET
                     : strcmp(op, "put") == 0    ? KV739_ACTION_PUT
                     : strcmp(op, "append") == 0 ? KV739_ACTION_APPEND
                                                 : KV739_ACTION_DELETE;
  return (kv739_request){.struct_size = sizeof(kv739_request),
                         .action = action,
                         .key = Slice(key),
                         .value = Slice(value)};
}

static void Watch(const char* prefix) {
  static const char* const kTypes[] = {
      [KV739_EVENT_PUT] = "put",         [KV739_EVENT_DELETE] = "delete",
      [KV739_EVENT_EXPIRED] = "expired", [KV739_EVENT_TOUCHED] = "touched",
      [KV739_EVENT_SYNCED] = "synced",   [KV739_EVENT_RESET] = "reset"};
  kv739_watch* watch = nullptr;
  Check(kv739_watch_open(client, prefix, strlen(prefix), KV739_WATCH_LIST,
                         nullptr, 0, &watch));
  for (;;) {
    kv739_event* event = nullptr;
    Check(kv739_watch_next(watch, KV739_FOREVER, &event));
    size_t length = 0;
    const char* value = kv739_event_value(event, &length);
    Print(kTypes[kv739_event_type(event)], kv739_event_key(event, nullptr),
          value, length, kv739_event_version(event), kv739_event_ttl_ms(event),
          kv739_event_expiry(event), kv739_event_is_hash(event));
    kv739_event_free(event);
  }
}

static void DeleteRange(kv739_slice from, kv739_slice to) {
  uint64_t deleted = 0;
  Check(kv739_client_range_delete(client, from.data, from.length, to.data,
                                  to.length, 0, &deleted));
  printf("{\"deleted\":%" PRIu64 "}\n", deleted);
}

static void Batch(char** words, size_t count) {
  static kv739_request requests[kMaxOperations];
  static kv739_result* results[kMaxOperations];
  static int codes[kMaxOperations];
  for (size_t i = 0; i < count; ++i)
    requests[i] = Request(words[3 * i], words[3 * i + 1], words[3 * i + 2]);
  Check(kv739_client_execute_batch(client, requests, count, 0, codes, results));
  for (size_t i = 0; i < count; ++i) {
    PrintResult(results[i]);
    kv739_result_free(results[i]);
  }
}

static int Compute(void* key, const kv739_result* values, kv739_txn* txn) {
  PrintSteps(values);
  char value[100];
  if (scanf("%99s", value) != 1) return 1;
  const kv739_request put = Request("put", key, value);
  return kv739_txn_then(txn, &put);
}

int main(int argc, char** argv) {
  if (argc < 3 || argc > kMaxOperations) return 2;
  const char* call = argv[1];
  char** words = argv + 2;
  const size_t count = argc - 2;
  const kv739_slice first = Slice(words[0]);
  const kv739_options options = {.struct_size = sizeof options,
                                 .timeout_ms = 60000,
                                 .connect_timeout_ms = -1};
  Check(kv739_open(nullptr, &options, &client));
  kv739_result* result = nullptr;
  kv739_scan_result* page = nullptr;
  kv739_client* view = nullptr;
  if (strcmp(argv[argc - 2], "--view") == 0) {
    const uint64_t token = strtoull(argv[argc - 1], nullptr, 10);
    Check(kv739_client_view_attach(client, token, &view));
    kv739_close(client);
    client = view;
  }
  if (strcmp(call, "view") == 0) {
    Check(kv739_client_view_open(client, 0, 0, &view));
    printf("%llu\n", (unsigned long long)kv739_client_view_token(view));
    fflush(stdout);
    getchar();
    kv739_close(view);
  } else if (strcmp(call, "get") == 0) {
    Check(kv739_client_get(client, first.data, first.length, 0, &result));
    PrintResult(result);
  } else if (strcmp(call, "txn") == 0) {
    kv739_txn* txn = kv739_txn_new();
    for (size_t i = 0; i < count; ++i) {
      const kv739_request get = Request("get", words[i], "");
      kv739_txn_then(txn, &get);
    }
    Check(kv739_client_commit(client, txn, 0, &result));
    kv739_txn_free(txn);
    PrintSteps(result);
  } else if (strcmp(call, "scan") == 0) {
    kv739_scan_cursor cursor = {0};
    do {
      Check(kv739_client_scan(client, first.data, first.length, 0, 0, &cursor,
                              0, &page));
    } while (PrintPage(page));
  } else if (strcmp(call, "range") == 0) {
    Check(kv739_client_range(client, first.data, first.length, words[1],
                             strlen(words[1]), 0, 0, 0, &page));
    PrintPage(page);
  } else if (strcmp(call, "watch") == 0) {
    Watch(words[0]);
  } else if (strcmp(call, "delete_range") == 0) {
    DeleteRange(first, Slice(words[1]));
  } else if (strcmp(call, "delete_prefix") == 0) {
    char end[KV739_MAX_KEY];
    const size_t length = kv739_prefix_end(first.data, first.length, end);
    DeleteRange(first, (kv739_slice){end, length});
  } else if (strcmp(call, "batch") == 0) {
    Batch(words, count / 3);
  } else if (strcmp(call, "update") == 0) {
    const kv739_slice keys[] = {first, Slice(words[1])};
    Check(
        kv739_client_transact(client, keys, 2, Compute, words[0], 0, nullptr));
  }
  kv739_result_free(result);
  kv739_close(client);
  return 0;
}
