// The start of a connection on any port: looks at the first bytes, applies
// tls.mode, and does the handshake. The connection's owner limits the time.
#ifndef KV739_SERVER_NET_TLS_OPENING_H_
#define KV739_SERVER_NET_TLS_OPENING_H_

#include <cstdint>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "kv/net/stream.h"
#include "server/auth/access.h"

namespace kv739::server {

// The first byte of a TLS handshake.
inline constexpr absl::string_view kTlsHandshakeByte = "\x16";

struct TlsOpening {
  enum class Step : uint8_t {
    kReads,      // call again when the socket can be read from
    kWrites,     // the same, written to
    kOpen,       // with or without TLS; the protocol's bytes are unread
    kPlainText,  // is refused: tell the client, and close
    kClose,
  };

  // `on_refused` is for the audit log. A caller that leaves is no refusal.
  Step Advance(const Access& access, Stream* stream,
               absl::FunctionRef<void(const absl::Status&)> on_refused) const;

  // The handshake follows kTlsMagic.
  bool has_magic = false;
  // Why `require` refuses plain text. Empty: the protocol applies the mode.
  absl::string_view needs_tls;
};

// Handshakes with callers that have given up would keep a busy server from ever
// reaching one that is still waiting.
bool CallerHasClosed(int fd);

}  // namespace kv739::server

#endif  // KV739_SERVER_NET_TLS_OPENING_H_
