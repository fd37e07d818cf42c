// Requests and results in the frames of lib739kv
// (docs/internals/client_protocol.md). A payload is a varint count followed by
// that many items.
#ifndef KV739_KV_REQUEST_FRAMES_H_
#define KV739_KV_REQUEST_FRAMES_H_

#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"
#include "kv/base/coding.h"
#include "kv/base/spliced_bytes.h"
#include "kv/request/request.h"

namespace kv739::kv {

// What belongs to one attempt of a request.
struct Attempt {
  uint64_t tag = 0;
  uint32_t timeout_ms = 0;  // how long the caller still waits; 0: no limit
  // These replace the fields of the request, which a client never changes.
  SessionId session = 0;
  Sequence sequence = 0;
  Sequence floor = 0;
  absl::string_view requester;  // for whom a server forwards it; "": for nobody
  // The session belongs to `requester`, not to the server that forwards the
  // write.
  bool requester_session = false;
  bool settles = false;        // a Redis batch goes without its value
  bool has_witnesses = false;  // replaces the field of the request

  bool operator==(const Attempt&) const = default;
};

void AppendRequest(const Request& request, const Attempt& attempt,
                   std::string* out);
void AppendResult(const Result& result, std::string* out);
// The same, but takes a large value out of `result` instead of copying it.
void SpliceResult(Result* result, SplicedBytes* out);

// These fill new objects, and return false for malformed bytes.
// `attempt->requester` points into the input.
bool ReadRequest(Reader* in, Request* request, Attempt* attempt);
bool ReadResult(Reader* in, Result* result);

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_FRAMES_H_
