// The demo's sample keys, and a light load on them.
#ifndef KV739_CLIENT_COMMAND_DEMO_DEMO_LOAD_H_
#define KV739_CLIENT_COMMAND_DEMO_DEMO_LOAD_H_

#include <thread>

#include "absl/synchronization/notification.h"
#include "client/lib739kv.h"

namespace kv739::command {

// Returns KV739_OK or the error of the first write that failed.
int WriteSampleKeys(kv739_client* client);

// Makes about 30 requests per second while it exists. `client` outlives it.
class DemoLoad {
 public:
  explicit DemoLoad(kv739_client* client);
  ~DemoLoad();
  DemoLoad(const DemoLoad&) = delete;
  DemoLoad& operator=(const DemoLoad&) = delete;

 private:
  absl::Notification stop_;
  std::thread thread_;
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_DEMO_DEMO_LOAD_H_
