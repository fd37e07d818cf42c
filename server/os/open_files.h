// How many files and connections this process may have open, and how many of
// them its clients may take: who lets them take all ends at the next file that
// the log or the store needs.
#ifndef KV739_SERVER_OPEN_FILES_H_
#define KV739_SERVER_OPEN_FILES_H_

#include <cstdint>

namespace kv739::server {

struct OpenFiles {
  // Descriptors that the process may have.
  uint64_t limit;
  // The rest is kept for own files and for peers. The kernel gives the lowest
  // number that is free, so a client may stay if the number of its descriptor
  // is below this one.
  uint64_t for_clients;
};

// Raises the soft limit to the hard one, and says what there is then. Each
// server does so when it starts.
OpenFiles RaiseOpenFiles();

// As the limit is now; one system call. Any thread.
OpenFiles CurrentOpenFiles();

}  // namespace kv739::server

#endif  // KV739_SERVER_OPEN_FILES_H_
