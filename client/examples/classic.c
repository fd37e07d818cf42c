/* The classic calls: replaces one server of `./run up` with a new one, and
 * still finds its key. */
#include <lib739kv.h>
#include <stdio.h>
#include <stdlib.h>

static int check(int code) {
  if (code >= 0) return code;
  fprintf(stderr, "%s\n", kv739_last_error());
  exit(1);
}

int main(void) {
  char value[KV739_MAX_CLASSIC_VALUE + 1];
  check(kv739_init("localhost:50051"));
  if (check(kv739_put("color", "red", value)) == 1) puts("the key is new");
  if (check(kv739_put("color", "blue", value)) == 0)
    printf("it was %s\n", value);

  check(kv739_die("localhost:50054", 1));
  check(kv739_start("localhost:50054", 0));
  check(kv739_leave("localhost:50055", 1));
  check(kv739_start("localhost:50056", 1));

  if (check(kv739_get("color", value)) == 0) printf("it is %s\n", value);
  check(kv739_shutdown());
}
