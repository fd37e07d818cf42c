/* The header in C: every declaration is one, the buffers have their sizes,
 * and a C program links and runs. */
#include <stdio.h>
#include <string.h>

#include "lib739kv.h"

#define CHECK(condition)                                      \
  do {                                                        \
    if (!(condition)) {                                       \
      fprintf(stderr, "line %d: %s\n", __LINE__, #condition); \
      return 1;                                               \
    }                                                         \
  } while (0)

static void Ignore(void *context, int code, const kv739_result *result) {
  (void)context;
  (void)code;
  (void)result;
}

/* The structs that may grow, as they were released. */
struct released_kv739_options {
  size_t struct_size;
  int timeout_ms, max_pending, connect_timeout_ms, unused;
};
struct released_kv739_request {
  size_t struct_size;
  int action, stale;
  uint64_t options;
  kv739_slice key, value;
  uint64_t if_version, delta, min, max, ttl_ms, view;
};
struct released_kv739_stats {
  uint64_t get[3], put[3], del[3], append[3], cas[3], delete_if[3], scan[3];
  uint64_t in_flight, retries, redirects, connects, disconnects;
  uint64_t bytes_sent, bytes_received, other[3];
};

#define STAYS(type, field)                                             \
  (offsetof(type, field) == offsetof(struct released_##type, field) && \
   sizeof(((type *)0)->field) == sizeof(((struct released_##type *)0)->field))

static int ReleasedFieldsStay(void) {
  CHECK(STAYS(kv739_options, timeout_ms) && STAYS(kv739_options, max_pending));
  CHECK(STAYS(kv739_options, connect_timeout_ms));
  CHECK(STAYS(kv739_request, action) && STAYS(kv739_request, stale));
  CHECK(STAYS(kv739_request, options) && STAYS(kv739_request, key));
  CHECK(STAYS(kv739_request, value) && STAYS(kv739_request, if_version));
  CHECK(STAYS(kv739_request, delta) && STAYS(kv739_request, min));
  CHECK(STAYS(kv739_request, max) && STAYS(kv739_request, ttl_ms));
  CHECK(STAYS(kv739_request, view));
  CHECK(STAYS(kv739_stats, get) && STAYS(kv739_stats, put));
  CHECK(STAYS(kv739_stats, del) && STAYS(kv739_stats, append));
  CHECK(STAYS(kv739_stats, cas) && STAYS(kv739_stats, delete_if));
  CHECK(STAYS(kv739_stats, scan) && STAYS(kv739_stats, in_flight));
  CHECK(STAYS(kv739_stats, retries) && STAYS(kv739_stats, redirects));
  CHECK(STAYS(kv739_stats, connects) && STAYS(kv739_stats, disconnects));
  CHECK(STAYS(kv739_stats, bytes_sent) && STAYS(kv739_stats, bytes_received));
  CHECK(STAYS(kv739_stats, other));
  return 0;
}

/* As a program that was built with another version of the header gives them. */
static int OptionsOfOtherVersions(void) {
  struct Later {
    kv739_options known;
    int more, still_more;
  } later = {{sizeof(struct Later), 100, 10, 0, 0}, 0, 0};
  kv739_options old = {0, -1, -1, -9, -1};
  kv739_client *client = NULL;
  /* The name of the file is looked at once the options are right. */
  CHECK(kv739_open("/nonexistent/file", &later.known, &client) ==
        KV739_E_CONFIG);
  later.more = 1;
  CHECK(kv739_open("/nonexistent/file", &later.known, &client) ==
        KV739_E_INVALID);
  CHECK(strstr(kv739_last_error(), "version") != NULL);
  later.known.struct_size = 1 << 20;
  CHECK(kv739_open("/nonexistent/file", &later.known, &client) ==
        KV739_E_INVALID);
  /* What lies beyond the size is not read. */
  old.struct_size = offsetof(kv739_options, timeout_ms);
  CHECK(kv739_open("/nonexistent/file", &old, &client) == KV739_E_CONFIG);
  old.struct_size = offsetof(kv739_options, max_pending);
  CHECK(kv739_open("/nonexistent/file", &old, &client) == KV739_E_INVALID);
  old.timeout_ms = 100;
  CHECK(kv739_open("/nonexistent/file", &old, &client) == KV739_E_CONFIG);
  old.max_pending = 0;
  old.struct_size = offsetof(kv739_options, connect_timeout_ms);
  CHECK(kv739_open("/nonexistent/file", &old, &client) == KV739_E_CONFIG);
  old.struct_size = offsetof(kv739_options, unused);
  CHECK(kv739_open("/nonexistent/file", &old, &client) == KV739_E_INVALID);
  old.struct_size = offsetof(kv739_options, timeout_ms) - 1;
  CHECK(kv739_open("/nonexistent/file", &old, &client) == KV739_E_INVALID);
  old.struct_size = 0;
  CHECK(kv739_open("/nonexistent/file", &old, &client) == KV739_E_INVALID);
  return 0;
}

/* header_extern_c.cc */
int GetFromCpp(void);

int main(void) {
  char value[KV739_MAX_CLASSIC_VALUE + 1] = "rest";
  kv739_options options = {sizeof(kv739_options), 100, 10, 0, 0};
  kv739_client *client = NULL;
  kv739_callback callback = Ignore;
  kv739_scan_cursor cursor = {0, 0, {0}};
  kv739_scan_result *page = NULL;
  CHECK(callback != NULL);
  CHECK(kv739_get("key", value) == -1);
  CHECK(value[0] == '\0');
  CHECK(strlen(kv739_last_error()) > 0);
  CHECK(kv739_last_error_code() == KV739_E_CLOSED);
  CHECK(kv739_init("/nonexistent/file") == -1);
  CHECK(kv739_shutdown() == -1);
  CHECK(kv739_open("/nonexistent/file", &options, &client) == KV739_E_CONFIG);
  CHECK(client == NULL);
  CHECK(kv739_scan_cursor_set(&cursor, "key", 3) == KV739_OK);
  CHECK(cursor.from_length == 3 && memcmp(cursor.from, "key", 3) == 0);
  CHECK(kv739_client_scan(NULL, NULL, 0, 0, KV739_SCAN_KEYS_ONLY, &cursor, 0,
                          &page) == KV739_E_INVALID);
  CHECK(page == NULL && kv739_scan_result_count(page) == 0);
  CHECK(ReleasedFieldsStay() == 0);
  CHECK(OptionsOfOtherVersions() == 0);
  CHECK(GetFromCpp() == -1);
  /* The header, the library and the project have one version. */
  char version[64];
  snprintf(version, sizeof version, "%d.%d.%d (", KV739_VERSION_MAJOR,
           KV739_VERSION_MINOR, KV739_VERSION_PATCH);
  CHECK(strncmp(kv739_version(), version, strlen(version)) == 0);
#if KV739_VERSION_NUMBER < 1000 || KV739_VERSION_NUMBER >= 1000000000
#error KV739_VERSION_NUMBER cannot be compared
#endif
  CHECK(strlen(kv739_strerror(KV739_E_UNKNOWN)) > 0);
  return 0;
}
