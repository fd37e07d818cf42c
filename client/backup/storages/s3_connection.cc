#include "client/backup/storages/s3_connection.h"

#include <curl/curl.h>

#include <chrono>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/time/clock.h"
#include "client/backup/storages/s3_headers.h"

namespace kv739::backup {
namespace {

constexpr size_t kMaxErrorBodyBytes = 64 << 10;
constexpr size_t kMaxResponseHeaderBytes = 256 << 10;
constexpr int kMaxResponseHeaders = 1000;  // below the limit of newer libcurl
constexpr long kSlowestBytesPerSecond = 1024;
constexpr auto kIdleBeforeStop = std::chrono::seconds(1);

// One request on a handle.
class CurlTransfer {
 public:
  CurlTransfer(CURL* handle, const S3Connection::Options& options,
               const S3Request& request)
      : handle_(handle), options_(options), request_(request) {}
  ~CurlTransfer() {
    curl_easy_reset(handle_);  // keeps the connection
    curl_slist_free_all(headers_);
  }
  CurlTransfer(const CurlTransfer&) = delete;
  CurlTransfer& operator=(const CurlTransfer&) = delete;

  S3Response Run(const S3Credentials& credentials) {
    SetConnectionOptions();
    SetRequest(credentials);
    SetCallbacks();
    if (code_ == CURLE_OK) code_ = curl_easy_perform(handle_);
    response_.status = HttpStatus();
    response_.outcome = Outcome();
    response_.failure = error_[0] != '\0' ? error_ : curl_easy_strerror(code_);
    return std::move(response_);
  }

 private:
  using Clock = std::chrono::steady_clock;

  template <typename Value>
  void Set(CURLoption option, Value value) {
    if (code_ == CURLE_OK) code_ = curl_easy_setopt(handle_, option, value);
  }

  void SetConnectionOptions() {
    Set(CURLOPT_ERRORBUFFER, error_);
    Set(CURLOPT_PROTOCOLS_STR, "http,https");
    Set(CURLOPT_FOLLOWLOCATION, 0L);
    Set(CURLOPT_NETRC, long{CURL_NETRC_IGNORED});
    Set(CURLOPT_NOSIGNAL, 1L);
    Set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
    Set(CURLOPT_USERAGENT, "kv739-backup");
    Set(CURLOPT_BUFFERSIZE, 256L << 10);
    Set(CURLOPT_UPLOAD_BUFFERSIZE, 256L << 10);
    Set(CURLOPT_CONNECTTIMEOUT, long{options_.stall_seconds});
    Set(CURLOPT_LOW_SPEED_TIME, long{options_.stall_seconds});
    Set(CURLOPT_LOW_SPEED_LIMIT, kSlowestBytesPerSecond);
    if (!options_.ca_file.empty()) {
      Set(CURLOPT_CAINFO, options_.ca_file.c_str());
      Set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
    }
  }

  void SetRequest(const S3Credentials& credentials) {
    Set(CURLOPT_URL, request_.url.c_str());
    for (const std::string& header :
         S3Headers(request_, options_.region, credentials, absl::Now())) {
      curl_slist* longer = curl_slist_append(headers_, header.c_str());
      if (longer == nullptr) {
        code_ = CURLE_OUT_OF_MEMORY;
        return;
      }
      headers_ = longer;
    }
    Set(CURLOPT_HTTPHEADER, headers_);
    if (request_.method == S3Request::Method::kDelete) {
      Set(CURLOPT_CUSTOMREQUEST, "DELETE");
    } else if (request_.method == S3Request::Method::kPut) {
      const absl::string_view body = request_.body;
      Set(CURLOPT_CUSTOMREQUEST, "PUT");
      Set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(body.size()));
      // With a null pointer, libcurl would read standard input.
      Set(CURLOPT_POSTFIELDS, body.empty() ? "" : body.data());
    }
  }

  void SetCallbacks() {
    Set(CURLOPT_WRITEFUNCTION, &OnBody);
    Set(CURLOPT_WRITEDATA, this);
    Set(CURLOPT_HEADERFUNCTION, &OnHeader);
    Set(CURLOPT_HEADERDATA, this);
    Set(CURLOPT_XFERINFOFUNCTION, &OnProgress);
    Set(CURLOPT_XFERINFODATA, this);
    Set(CURLOPT_NOPROGRESS, 0L);
  }

  int HttpStatus() const {
    long status = 0;
    curl_easy_getinfo(handle_, CURLINFO_RESPONSE_CODE, &status);
    return static_cast<int>(status);
  }

  static size_t OnBody(char* data, size_t /*one*/, size_t size, void* self) {
    return static_cast<CurlTransfer*>(self)->AddBody({data, size}) ? size : 0;
  }
  bool AddBody(absl::string_view bytes) {
    response_.status = HttpStatus();
    const size_t limit = response_.has_success_status()
                             ? request_.max_response_bytes
                             : kMaxErrorBodyBytes;
    curl_off_t announced = -1;
    curl_easy_getinfo(handle_, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &announced);
    const size_t expected = announced < 0 ? 0 : announced;
    too_large_ =
        expected > limit || response_.body.size() + bytes.size() > limit;
    if (too_large_) return false;
    if (response_.body.empty()) response_.body.reserve(expected);
    response_.body.append(bytes.data(), bytes.size());
    return true;
  }

  static size_t OnHeader(char* data, size_t /*one*/, size_t size, void* self) {
    return static_cast<CurlTransfer*>(self)->AddHeader({data, size}) ? size : 0;
  }
  bool AddHeader(absl::string_view line) {
    constexpr absl::string_view kRegion = "x-amz-bucket-region:";
    if (absl::StartsWithIgnoreCase(line, kRegion)) {
      response_.bucket_region =
          std::string(absl::StripAsciiWhitespace(line.substr(kRegion.size())));
    }
    header_bytes_ += line.size();
    return header_bytes_ <= kMaxResponseHeaderBytes &&
           ++header_lines_ <= kMaxResponseHeaders;
  }

  // libcurl calls it at least once a second.
  static int OnProgress(void* self, curl_off_t /*to_receive*/,
                        curl_off_t received, curl_off_t /*to_send*/,
                        curl_off_t sent) {
    return static_cast<CurlTransfer*>(self)->ShouldStop(received + sent);
  }
  bool ShouldStop(curl_off_t moved) {
    if (std::exchange(moved_, moved) != moved) last_moved_ = Clock::now();
    return Clock::now() - last_moved_ >= kIdleBeforeStop && options_.stop();
  }

  S3Response::Outcome Outcome() const {
    using Result = S3Response::Outcome;
    if (too_large_) {
      return response_.has_success_status() ? Result::kTooLarge
                                            : Result::kComplete;
    }
    switch (code_) {
      case CURLE_OK:
        return Result::kComplete;
      case CURLE_COULDNT_RESOLVE_PROXY:
      case CURLE_COULDNT_RESOLVE_HOST:
      case CURLE_COULDNT_CONNECT:
      case CURLE_SSL_CONNECT_ERROR:
        return Result::kUnreachable;
      case CURLE_OPERATION_TIMEDOUT:
        return Result::kStalled;
      case CURLE_ABORTED_BY_CALLBACK:
        return Result::kStopped;
      case CURLE_PEER_FAILED_VERIFICATION:
      case CURLE_SSL_CACERT_BADFILE:
        return Result::kUntrusted;
      case CURLE_UNSUPPORTED_PROTOCOL:
      case CURLE_URL_MALFORMAT:
      case CURLE_WEIRD_SERVER_REPLY:
      case CURLE_WRITE_ERROR:  // too many headers
        return Result::kNotHttp;
      case CURLE_SEND_ERROR:  // a server may reject an upload before its end
        return response_.status >= 300 ? Result::kComplete : Result::kBroken;
      default:
        return Result::kBroken;
    }
  }

  CURL* const handle_;
  const S3Connection::Options& options_;
  const S3Request& request_;
  curl_slist* headers_ = nullptr;
  CURLcode code_ = CURLE_OK;
  char error_[CURL_ERROR_SIZE] = {};
  S3Response response_;
  size_t header_bytes_ = 0;
  int header_lines_ = 0;
  bool too_large_ = false;
  curl_off_t moved_ = 0;
  Clock::time_point last_moved_ = Clock::now();
};

}  // namespace

void S3Connection::Cleanup::operator()(void* handle) const {
  curl_easy_cleanup(handle);
}

S3Response S3Connection::Send(const S3Request& request,
                              const S3Credentials& credentials) {
  static const CURLcode initialized = curl_global_init(CURL_GLOBAL_DEFAULT);
  if (handle_ == nullptr && initialized == CURLE_OK) {
    handle_.reset(curl_easy_init());
  }
  if (handle_ == nullptr) {
    return {.outcome = S3Response::Outcome::kBroken,
            .failure = "cannot initialize libcurl"};
  }
  return CurlTransfer(handle_.get(), options_, request).Run(credentials);
}

}  // namespace kv739::backup
