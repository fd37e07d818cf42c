/* The client of separate_hosts.py: separate_hosts_program CLUSTER_FILE.
 *
 * One thread writes all the time, and checks every old value. The other makes
 * the call that each line of standard input names, and prints its result:
 *
 *   die|start|leave SERVER FLAG   "0", or "-1 MESSAGE"
 *   round - 0                     "0" once every key has been written again
 *   failures - 0                  the number of writes that have failed
 *
 * A wrong old value ends the program with status 1. */
#include <lib739kv.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { kKeys = 32, kMaxDoubts = 4096 };

struct Key {
  long acknowledged; /* 0: none yet */
  /* Writes with an unknown outcome, each of which may take effect once. */
  long doubts[kMaxDoubts];
  int doubt_count;
};

static struct Key keys[kKeys];
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t written = PTHREAD_COND_INITIALIZER;
static long writes; /* guarded by `mutex` */
static atomic_int failures;

static int TakeOldValue(struct Key* key, long old) {
  if (old == key->acknowledged) return 1;
  for (int i = 0; i < key->doubt_count; ++i) {
    if (key->doubts[i] != old) continue;
    key->doubts[i] = key->doubts[--key->doubt_count];
    return 1;
  }
  return 0;
}

static void* Write(void* unused) {
  const struct timespec pace = {0, 5000000};
  int turn = 0;
  for (long value = 1;; ++value) {
    struct Key* key = &keys[turn];
    char name[32];
    char text[32];
    char old[KV739_MAX_CLASSIC_VALUE + 1];
    (void)snprintf(name, sizeof name, "key%d-%d", getpid(), turn);
    (void)snprintf(text, sizeof text, "%ld", value);
    nanosleep(&pace, nullptr);
    if (kv739_put(name, text, old) < 0) {
      (void)fprintf(stderr, "%s: %s\n", name, kv739_last_error());
      ++failures;
      if (kv739_maybe_applied(kv739_last_error_code())) {
        if (key->doubt_count == kMaxDoubts) abort();
        key->doubts[key->doubt_count++] = value;
      }
      continue;
    }
    if (!TakeOldValue(key, strtol(old, nullptr, 10))) {
      printf("%s was \"%s\" instead of %ld\n", name, old, key->acknowledged);
      (void)fflush(stdout);
      _Exit(1);
    }
    key->acknowledged = value;
    turn = (turn + 1) % kKeys;
    pthread_mutex_lock(&mutex);
    ++writes;
    pthread_cond_signal(&written);
    pthread_mutex_unlock(&mutex);
  }
  return unused;
}

static int AwaitRound(void) {
  pthread_mutex_lock(&mutex);
  const long goal = writes + kKeys + 1;
  while (writes < goal) pthread_cond_wait(&written, &mutex);
  pthread_mutex_unlock(&mutex);
  return 0;
}

int main(int argc, char** argv) {
  pthread_t writer;
  if (argc != 2 || kv739_init(argv[1]) != 0 ||
      pthread_create(&writer, nullptr, Write, nullptr) != 0) {
    printf("cannot begin: %s\n", kv739_last_error());
    return 2;
  }
  char verb[16];
  char server[256];
  char digit[2];
  while (scanf("%15s %255s %1s", verb, server, digit) == 3) {
    const int flag = digit[0] == '1';
    const int code = strcmp(verb, "die") == 0     ? kv739_die(server, flag)
                     : strcmp(verb, "start") == 0 ? kv739_start(server, flag)
                     : strcmp(verb, "leave") == 0 ? kv739_leave(server, flag)
                     : strcmp(verb, "round") == 0 ? AwaitRound()
                                                  : failures;
    printf("%d %s\n", code, code < 0 ? kv739_last_error() : "");
    (void)fflush(stdout);
  }
  _Exit(0);
}
