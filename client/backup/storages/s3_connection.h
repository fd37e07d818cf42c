// Signed HTTP requests through libcurl, one attempt each, over a connection
// that is kept open.
#ifndef KV739_CLIENT_BACKUP_STORAGES_S3_CONNECTION_H_
#define KV739_CLIENT_BACKUP_STORAGES_S3_CONNECTION_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "client/backup/storages/s3_credentials.h"

namespace kv739::backup {

struct S3Request {
  enum class Method : uint8_t { kGet, kPut, kDelete };
  Method method = Method::kGet;
  std::string url;
  absl::string_view body;
  size_t max_response_bytes = 64 << 10;
};

struct S3Response {
  enum class Outcome : uint8_t {
    kComplete,  // with any HTTP status; the body of an error may be shortened
    kTooLarge,
    kUnreachable,
    kBroken,
    kStalled,
    kStopped,
    kUntrusted,  // the server's certificate, or the CA file
    kNotHttp,
  };
  Outcome outcome = Outcome::kComplete;
  std::string failure;  // libcurl's words, unless kComplete
  int status = 0;
  std::string body;
  std::string bucket_region;  // if the server names it in a header

  bool has_success_status() const { return status >= 200 && status < 300; }
  bool ok() const {
    return outcome == Outcome::kComplete && has_success_status();
  }
};

class S3Connection {
 public:
  struct Options {
    std::string region;
    std::string ca_file;
    int stall_seconds = 0;
    std::function<bool()> stop;  // ends a transfer that stands still; not null
  };

  explicit S3Connection(Options options) : options_(std::move(options)) {}

  S3Response Send(const S3Request& request, const S3Credentials& credentials);

 private:
  struct Cleanup {
    void operator()(void* handle) const;
  };

  const Options options_;
  std::unique_ptr<void, Cleanup> handle_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STORAGES_S3_CONNECTION_H_
