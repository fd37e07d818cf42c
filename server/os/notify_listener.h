// Receives what child processes would tell the service manager.
#ifndef KV739_SERVER_OS_NOTIFY_LISTENER_H_
#define KV739_SERVER_OS_NOTIFY_LISTENER_H_

#include <sys/types.h>

#include <optional>
#include <string>

#include "kv/base/descriptor.h"

namespace kv739::server {

class NotifyListener {
 public:
  struct Message {
    pid_t sender = 0;  // as the kernel reports it; any process can send
    std::string state;
  };

  NotifyListener();

  // For $NOTIFY_SOCKET. Empty if the socket could not be opened.
  const std::string& name() const { return name_; }
  int fd() const { return fd_.get(); }
  // Does not wait.
  std::optional<Message> Receive();

 private:
  const kv::Descriptor fd_;
  std::string name_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_OS_NOTIFY_LISTENER_H_
