/* A program that writes all the time, one line for each write that was done,
 * until it is killed. With a server: stops that, and says what became of it.
 *
 * usage: clock_program CLUSTER_FILE [SERVER] */
#include <stdio.h>
#include <time.h>

#include "client/lib739kv.h"

int main(int argc, char **argv) {
  const struct timespec pause = {0, 20 * 1000 * 1000};
  if (argc < 2 || kv739_init(argv[1]) != 0) {
    fprintf(stderr, "%s\n", kv739_last_error());
    return 1;
  }
  if (argc == 3) {
    if (kv739_die(argv[2], 1) != 0) printf("%s\n", kv739_last_error());
    return kv739_shutdown();
  }
  while (1) {
    if (kv739_put("clock", "v", nullptr) >= 0) {
      printf("done\n");
    } else {
      printf("%s\n", kv739_last_error());
    }
    fflush(stdout);
    nanosleep(&pause, nullptr);
  }
}
