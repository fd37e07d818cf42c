// Owners of the objects of lib739kv.
#ifndef KV739_CLIENT_COMMAND_BASE_HANDLES_H_
#define KV739_CLIENT_COMMAND_BASE_HANDLES_H_

#include <memory>

#include "client/lib739kv.h"

namespace kv739::command {

struct FreeHandle {
  void operator()(kv739_result* result) const { kv739_result_free(result); }
  void operator()(kv739_scan_result* page) const {
    kv739_scan_result_free(page);
  }
  void operator()(kv739_watch* watch) const { kv739_watch_close(watch); }
  void operator()(kv739_event* event) const { kv739_event_free(event); }
};

template <typename T>
using Handle = std::unique_ptr<T, FreeHandle>;

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BASE_HANDLES_H_
