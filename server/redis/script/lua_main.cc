#include "server/redis/script/lua_main.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <new>
#include <optional>

#include "server/redis/commands/sha1.h"
#include "server/redis/script/channel.h"
#include "server/redis/script/confinement.h"
#include "server/redis/script/interpreter.h"
#include "server/redis/script/script_pass.h"

namespace kv739::redis {
namespace {

// Of the keys and commands of a batch: the message, its content, decoded pages,
// and the writes.
constexpr uint64_t kMemoryPerReceivedByte = 6;

// Ends the process if the server has gone.
class ServerLink {
 public:
  explicit ServerLink(AddressSpaceLimit* limit) : limit_(*limit) {}

  ScriptMessage ReceiveRequest() {
    channel_.Trim();
    received_ = 0;
    return Receive();
  }
  absl::string_view Send(ScriptMessageKind kind, absl::string_view payload) {
    if (!channel_.Send(kind, payload)) ::_exit(EXIT_SUCCESS);
    return NeedsAnswer(kind) ? Receive().payload : "";
  }

 private:
  ScriptMessage Receive() {
    const std::optional<ScriptMessage> message = channel_.Receive(SIZE_MAX);
    if (!message) ::_exit(EXIT_SUCCESS);
    received_ += message->payload.size();
    limit_.Allow(kMemoryPerReceivedByte * received_);
    return *message;
  }

  AddressSpaceLimit& limit_;
  ScriptChannel channel_{STDIN_FILENO, STDOUT_FILENO};
  uint64_t received_ = 0;
};

}  // namespace

void ServeScripts(uint64_t memory_bytes, uint64_t transaction_bytes) {
  std::set_new_handler(ExitOutOfMemory);
  std::atexit(ExitOutOfMemory);  // cjson calls exit() if malloc() fails
  Sha1Hex("");                   // OpenSSL reads files on its first use
  // Beside Lua's memory there are cjson's buffers, the reply while it grows,
  // the writes and their encoding, and the allocator's gaps.
  AddressSpaceLimit limit(
      2 * memory_bytes + 4 * ScriptReplyLimit(memory_bytes) +
          4 * transaction_bytes,
      kMemoryPerReceivedByte * 2 *
          std::max<uint64_t>(kMaxReplyBytes, transaction_bytes));
  const absl::Status confined = ConfineProcess(&limit);
  ServerLink server(&limit);
  server.Send(ScriptMessageKind::kReady, confined.message());
  if (!confined.ok()) return;
  const auto send = [&server](ScriptMessageKind kind,
                              absl::string_view payload) {
    return server.Send(kind, payload);
  };
  LuaInterpreter interpreter(memory_bytes, [&send](absl::string_view text) {
    send(ScriptMessageKind::kLog, text);
  });
  while (true) {
    const ScriptMessage request = server.ReceiveRequest();
    if (request.kind == ScriptMessageKind::kCompile) {
      send(ScriptMessageKind::kDone, interpreter.CheckSyntax(request.payload));
    } else if (!ServeScriptPass(request.payload, &interpreter, send)) {
      return;
    }
  }
}

}  // namespace kv739::redis
