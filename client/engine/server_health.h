// Records what a client knows about the health of one server. Routing, stale
// reads, reconnecting and map fetches all decide by this record. It only
// computes: the time is an input, and the router owns one for each server.
#ifndef KV739_CLIENT_ENGINE_SERVER_HEALTH_H_
#define KV739_CLIENT_ENGINE_SERVER_HEALTH_H_

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "client/engine/timer_wheel.h"

namespace kv739::client {

// A server is left after this long without a response.
inline constexpr Instant kFirstTryTimeout = 1000 * kMillisecond;
// A server that is not up gets a copy of one stale read in each such interval.
inline constexpr Instant kProbeInterval = 5000 * kMillisecond;
inline constexpr Instant kReconnectPause = 100 * kMillisecond;
inline constexpr int kMaxReconnectBackoff = 8;

// Says why a link cannot carry requests.
enum class LinkFailure : uint8_t {
  kLost,           // An open connection has ended.
  kUnreachable,    // No TCP connection could be made.
  kDropped,        // The connection ended before the server's hello.
  kSilent,         // The server's hello did not arrive in time.
  kRejected,       // One side does not accept the other's TLS or credentials.
  kSlowHandshake,  // The TLS handshake is late, but it continues.
  kPaused,         // No attempt was made, because the last one has just failed.
};

class ServerHealth {
 public:
  // A suspected server was silent, rejected a stale read, or belongs to another
  // cluster. A server is down when its link has failed. Both are up again after
  // a new connection, or after the response to a probe.
  enum class State : uint8_t { kUp, kSuspected, kDown };

  State state() const { return state_; }
  bool connected() const { return connected_; }
  // Whether a TLS handshake is unfinished. One that no request or map fetch has
  // needed counts only with `or_spare`.
  bool InHandshake(bool or_spare) const {
    return in_handshake_ && (needed_ || or_spare);
  }
  // Whether it was left for its silence while it is still connected.
  bool hangs() const { return hangs_; }
  // Whether it is too early for another attempt to connect.
  bool IsPaused(Instant now) const { return now < paused_until_; }
  // Multiplies that pause and the time for a hello. It doubles while the server
  // accepts connections but is too slow to respond.
  int backoff() const { return backoff_; }
  // Explains the last failure.
  const std::string& problem() const { return problem_; }
  bool rejected() const { return rejected_; }

  // Notes a request or a map fetch. Silence counts from `due`, which is kNever
  // if the caller times the response itself.
  void OnRequest(Instant due) {
    needed_ = true;
    silent_since_ = std::min(silent_since_, due);
  }
  void OnResponse() {
    silent_since_ = kNever;
    hangs_ = false;
    if (std::exchange(probed_, false)) state_ = State::kUp;
  }
  // Returns whether to leave the server after a request has reached its
  // deadline there. The silence of short requests adds up.
  bool OnDeadline(Instant now) {
    if (silent_since_ > now - kFirstTryTimeout) return false;
    hangs_ = connected_;
    return true;
  }
  void Suspect(Instant now) {
    state_ = std::max(state_, State::kSuspected);
    probe_at_ = now + kProbeInterval;
  }
  // Returns whether a server that is not up must get a probe now.
  bool TakeProbe(Instant now) {
    if (now < probe_at_) return false;
    Suspect(now);
    probed_ = true;
    return true;
  }

  void OnHandshake() { in_handshake_ = true; }
  void OnConnected() {
    state_ = State::kUp;
    connected_ = true;
    in_handshake_ = rejected_ = false;
    backoff_ = 1;
    paused_until_ = 0;
  }
  void OnFailure(LinkFailure failure, absl::string_view why, Instant now) {
    using enum LinkFailure;
    state_ = State::kDown;
    probe_at_ = now + kProbeInterval;
    connected_ = hangs_ = false;
    silent_since_ = kNever;
    in_handshake_ = failure == kSlowHandshake;
    needed_ = needed_ && in_handshake_;
    if (failure == kPaused) return;
    // A rejected attempt may also end in a reset, which hides the reason.
    if (!rejected_ || (failure != kDropped && failure != kSilent)) {
      problem_ = std::string(why);
      rejected_ = failure == kRejected;
    }
    if (failure == kLost || failure == kSlowHandshake) return;
    if (failure == kSilent) {
      backoff_ = std::min(2 * backoff_, kMaxReconnectBackoff);
    }
    // The clock's last digits differ between clients, so they serve as jitter.
    const Instant pause = kReconnectPause * backoff_;
    paused_until_ = now + pause - now % (pause / 2);
  }

 private:
  State state_ = State::kUp;
  bool connected_ = false;
  bool in_handshake_ = false;
  bool needed_ = false;
  bool hangs_ = false;
  bool probed_ = false;
  bool rejected_ = false;
  int backoff_ = 1;
  Instant paused_until_ = 0;
  Instant probe_at_ = 0;
  Instant silent_since_ = kNever;
  std::string problem_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_ENGINE_SERVER_HEALTH_H_
