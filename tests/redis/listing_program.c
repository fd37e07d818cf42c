/* listing_program CONFIG PREFIX: lists the prefix in each way, and prints the
 * length of the first key, or the error code. The first line is for a client
 * from the header's kv739_open, the second for one from the exported function,
 * which the programs of 0.6.0 call. */
#include <stdio.h>
#include <string.h>

#include "client/lib739kv.h"

enum { kWaitMs = 10000 };

static int first_length(int code, const kv739_scan_result *page) {
  size_t length = 0;
  kv739_scan_result_key(page, 0, &length);
  return code < 0 ? code : (int)length;
}

static int scan(kv739_client *client, const char *prefix) {
  kv739_scan_cursor cursor = {};
  kv739_scan_result *page = nullptr;
  int length = 0;
  for (bool more = true; more && length == 0; kv739_scan_result_free(page)) {
    const int code = kv739_client_scan(client, prefix, strlen(prefix), 0, 0,
                                       &cursor, 0, &page);
    length = first_length(code, page);
    more = kv739_scan_result_more(page) != 0;
  }
  return length;
}

static int range(kv739_client *client, const char *from) {
  kv739_scan_result *page = nullptr;
  const int code = kv739_client_range(client, from, strlen(from), nullptr, 0, 1,
                                      0, 0, &page);
  const int length = first_length(code, page);
  kv739_scan_result_free(page);
  return length;
}

static void note_length(void *length, int code, const kv739_scan_result *page) {
  *(int *)length = first_length(code, page);
}

static int range_async(kv739_client *client, const char *from) {
  static int length;
  int code = kv739_client_range_async(client, from, strlen(from), nullptr, 0, 1,
                                      0, 0, note_length, &length);
  if (code == KV739_OK) code = kv739_flush(client, kWaitMs);
  return code < 0 ? code : length;
}

static int range_in_view(kv739_client *client, const char *from) {
  kv739_client *view = nullptr;
  const int code = kv739_client_view_open(client, 0, 0, &view);
  const int length = code < 0 ? code : range(view, from);
  kv739_close(view);
  return length;
}

static int watch(kv739_client *client, const char *prefix) {
  kv739_watch *opened = nullptr;
  kv739_event *event = nullptr;
  size_t length = 0;
  int code = kv739_watch_open(client, prefix, strlen(prefix), KV739_WATCH_LIST,
                              nullptr, 0, &opened);
  if (code == KV739_OK) code = kv739_watch_next(opened, kWaitMs, &event);
  kv739_event_key(event, &length);
  kv739_event_free(event);
  kv739_watch_close(opened);
  return code < 0 ? code : (int)length;
}

static void list(kv739_client *client, const char *prefix) {
  int (*const ways[])(kv739_client *, const char *) = {scan, range, range_async,
                                                       range_in_view, watch};
  for (size_t i = 0; i < sizeof ways / sizeof *ways; ++i) {
    printf("%s%d", i == 0 ? "" : " ", ways[i](client, prefix));
  }
  putchar('\n');
  kv739_close(client);
}

int main(int argc, char **argv) {
  kv739_client *client = nullptr;
  if (argc != 3 || kv739_open(argv[1], nullptr, &client) != KV739_OK) return 1;
  list(client, argv[2]);
#undef kv739_open
  if (kv739_open(argv[1], nullptr, &client) != KV739_OK) return 1;
  list(client, argv[2]);
  return 0;
}
