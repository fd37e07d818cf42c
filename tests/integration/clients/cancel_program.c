/* Cancels threads that are inside calls of the library, and then writes a key.
 */
#include <pthread.h>
#include <semaphore.h>
#include <stddef.h>

#include "client/lib739kv.h"

static sem_t began;

static void *put_in_a_loop(void *failed) {
  for (;;) {
    sem_post(&began);
    if (kv739_put("color", "blue", nullptr) < 0) *(int *)failed = 1;
    pthread_testcancel();
  }
  return nullptr;
}

/* The cancellation is pending in every call, and must outlast them. */
static void *open_and_close(void *failed) {
  kv739_client *client = nullptr;
  pthread_cancel(pthread_self());
  *(int *)failed = 1;
  if (kv739_open(nullptr, nullptr, &client) != KV739_OK) return nullptr;
  const int code = kv739_client_get(client, "color", 5, 0, nullptr);
  kv739_close(client);
  *(int *)failed = code != KV739_OK;
  pthread_testcancel();
  return nullptr;
}

int main(void) {
  int failed = kv739_init(nullptr) < 0;
  for (int n = 0; n <= 5 && !failed; ++n) {
    pthread_t worker;
    void *result = nullptr;
    sem_init(&began, 0, 0);
    pthread_create(&worker, nullptr, n < 5 ? put_in_a_loop : open_and_close,
                   &failed);
    if (n < 5) {
      /* After many calls in a row, a caller reads the sockets itself. */
      for (int call = 0; call <= 10 * n; ++call) sem_wait(&began);
      pthread_cancel(worker);
    }
    pthread_join(worker, &result);
    if (result != PTHREAD_CANCELED) failed = 1;
  }
  return failed || kv739_put("color", "green", nullptr) < 0;
}
