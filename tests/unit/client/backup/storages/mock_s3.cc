#include "tests/unit/client/backup/storages/mock_s3.h"

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <sys/socket.h>
#include <unistd.h>

#include <csignal>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "kv/base/text_encoding.h"
#include "tests/support/process/process.h"

namespace kv739::backup {
namespace {

using TextMap = std::map<std::string, std::string>;
// Continuation tokens have characters that need encoding.
constexpr absl::string_view kTokenPrefix = "+/= &";

std::string MockDigest(const EVP_MD* algorithm, const std::string& text) {
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned size = 0;
  EVP_Digest(text.data(), text.size(), digest, &size, algorithm, nullptr);
  return {reinterpret_cast<char*>(digest), size};
}

std::string MockSha256Hex(const std::string& text) {
  return absl::BytesToHexString(MockDigest(EVP_sha256(), text));
}

std::string MockHmac(const std::string& key, const std::string& text) {
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned size = 0;
  HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
       reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest,
       &size);
  return {reinterpret_cast<char*>(digest), size};
}

std::string UrlDecode(const std::string& text) {
  std::string result;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '%') {
      result += *DecodeHex(text.substr(i + 1, 2));
      i += 2;
    } else {
      result += text[i];
    }
  }
  return result;
}

std::string UrlEncode(const std::string& text, absl::string_view kept) {
  std::string result;
  for (const char c : text) {
    const std::string one(1, c);
    result += absl::ascii_isalnum(c) || absl::StrContains(kept, c)
                  ? one
                  : "%" + absl::AsciiStrToUpper(absl::BytesToHexString(one));
  }
  return result;
}

std::string XmlElement(const std::string& name, const std::string& text) {
  return absl::StrCat(
      "<", name, ">",
      absl::StrReplaceAll(text, {{"&", "&amp;"}, {"<", "&lt;"}}), "</", name,
      ">");
}

std::string ValueOf(const TextMap& map, const std::string& name) {
  const auto found = map.find(name);
  return found == map.end() ? "" : found->second;
}

bool ReadExactly(BIO* stream, char* data, size_t size) {
  for (size_t count = 0; size > 0; data += count, size -= count) {
    if (BIO_read_ex(stream, data, size, &count) != 1) return false;
  }
  return true;
}

void WriteText(BIO* stream, absl::string_view text) {
  size_t count = 0;
  while (!text.empty() &&
         BIO_write_ex(stream, text.data(), text.size(), &count) == 1) {
    text.remove_prefix(count);
  }
}

}  // namespace

struct MockS3::Request {
  std::string method;
  std::string path;  // decoded, as is the query
  TextMap query;
  TextMap headers;  // in lower case
  std::string body;
};

MockS3::Reply MockS3::Http(int status, const std::string& body,
                           const std::string& headers) {
  return {absl::StrCat("HTTP/1.1 ", status, " Mock\r\n", headers,
                       "Content-Length: ", body.size(), "\r\n\r\n", body)};
}

MockS3::Reply MockS3::Error(int status, const std::string& code,
                            const std::string& more_xml) {
  return Http(status,
              absl::StrCat("<?xml version=\"1.0\"?>\n<Error>",
                           XmlElement("Code", code), more_xml, "</Error>"));
}

MockS3::MockS3(const test::Issued* certificate) {
  std::signal(SIGPIPE, SIG_IGN);
  if (certificate != nullptr) {
    const test::TempDir dir;
    const std::string file = dir.path() + "/server.pem";
    test::WriteFile(file, certificate->certificate + certificate->key);
    tls_ = SSL_CTX_new(TLS_server_method());
    SSL_CTX_use_certificate_chain_file(tls_, file.c_str());
    SSL_CTX_use_PrivateKey_file(tls_, file.c_str(), SSL_FILETYPE_PEM);
  }
  listener_ = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof address;
  auto* generic = reinterpret_cast<sockaddr*>(&address);
  EXPECT_TRUE(::bind(listener_, generic, size) == 0 &&
              ::listen(listener_, 16) == 0 &&
              ::getsockname(listener_, generic, &size) == 0);
  port_ = ntohs(address.sin_port);
  acceptor_ = std::thread([this] { Accept(); });
}

MockS3::~MockS3() {
  ::shutdown(listener_, SHUT_RDWR);
  acceptor_.join();
  for (size_t i = 0; i < threads_.size(); ++i) {
    ::shutdown(sockets_[i], SHUT_RDWR);
    threads_[i].join();
    ::close(sockets_[i]);
  }
  ::close(listener_);
  SSL_CTX_free(tls_);
}

std::string MockS3::Endpoint(const std::string& host) const {
  return absl::StrCat(tls_ == nullptr ? "http://" : "https://", host, ":",
                      port_);
}

void MockS3::Script(const Reply& reply, int count) {
  const std::lock_guard lock(mutex_);
  script_.insert(script_.end(), count, reply);
}

void MockS3::Store(const std::string& key, const std::string& bytes) {
  const std::lock_guard lock(mutex_);
  objects_[key] = bytes;
}

void MockS3::Require(const std::string& secret, const std::string& token) {
  const std::lock_guard lock(mutex_);
  secret_ = secret;
  token_ = token;
}

void MockS3::SetPageSize(size_t objects) {
  const std::lock_guard lock(mutex_);
  page_size_ = objects;
}

void MockS3::Accept() {
  for (;;) {
    const int socket = ::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
    if (socket < 0) return;
    ++connections_;
    sockets_.push_back(socket);
    threads_.emplace_back([this, socket] { Serve(socket); });
  }
}

void MockS3::Serve(int socket) {
  BIO* stream = BIO_new_socket(socket, BIO_NOCLOSE);
  if (tls_ != nullptr) stream = BIO_push(BIO_new_ssl(tls_, 0), stream);
  for (Request request; ReadRequest(stream, &request); request = {}) {
    ++requests_;
    const Reply reply = Respond(request);
    WriteText(stream, reply.bytes);
    if (reply.close) break;
  }
  BIO_free_all(stream);
  ::shutdown(socket, SHUT_RDWR);
}

bool MockS3::ReadRequest(BIO* stream, Request* request) {
  using Pair = std::pair<std::string, std::string>;
  std::string head;
  for (char c = 0; !absl::EndsWith(head, "\r\n\r\n"); head += c) {
    if (!ReadExactly(stream, &c, 1)) return false;
  }
  const std::vector<std::string> lines =
      absl::StrSplit(head, "\r\n", absl::SkipEmpty());
  const Pair start = absl::StrSplit(lines.at(0), ' ');
  const Pair target = absl::StrSplit(start.second, '?');
  request->method = start.first;
  request->path = UrlDecode(target.first);
  for (const auto part :
       absl::StrSplit(target.second, '&', absl::SkipEmpty())) {
    const Pair parameter = absl::StrSplit(part, absl::MaxSplits('=', 1));
    request->query[parameter.first] = UrlDecode(parameter.second);
  }
  for (size_t i = 1; i < lines.size(); ++i) {
    const Pair header = absl::StrSplit(lines[i], absl::MaxSplits(": ", 1));
    request->headers[absl::AsciiStrToLower(header.first)] = header.second;
  }
  if (request->headers.contains("expect")) {
    WriteText(stream, "HTTP/1.1 100 Continue\r\n\r\n");
  }
  size_t size = 0;
  if (absl::SimpleAtoi(ValueOf(request->headers, "content-length"), &size)) {
    request->body.resize(size);
  }
  return ReadExactly(stream, request->body.data(), request->body.size());
}

bool MockS3::IsSigned(const Request& request) const {
  std::string names;
  std::string headers;
  for (const auto& [name, value] : request.headers) {
    if (absl::StartsWith(name, "x-amz-") || name == "host" ||
        name == "content-md5" || name == "content-type") {
      absl::StrAppend(&names, names.empty() ? "" : ";", name);
      absl::StrAppend(&headers, name, ":", value, "\n");
    }
  }
  std::string query;
  for (const auto& [name, value] : request.query) {
    absl::StrAppend(&query, query.empty() ? "" : "&", name, "=",
                    UrlEncode(value, "-._~"));
  }
  const std::string canonical = absl::StrJoin(
      {request.method, UrlEncode(request.path, "-._~/"), query, headers, names,
       ValueOf(request.headers, "x-amz-content-sha256")},
      "\n");
  const std::string date = ValueOf(request.headers, "x-amz-date");
  const std::string scope = date.substr(0, 8) + "/us-east-1/s3/aws4_request";
  std::string key = "AWS4" + secret_;
  for (const auto part : absl::StrSplit(scope, '/')) {
    key = MockHmac(key, std::string(part));
  }
  const std::string signature =
      MockHmac(key, absl::StrCat("AWS4-HMAC-SHA256\n", date, "\n", scope, "\n",
                                 MockSha256Hex(canonical)));
  return ValueOf(request.headers, "authorization") ==
         absl::StrCat("AWS4-HMAC-SHA256 Credential=", kKeyId, "/", scope,
                      ", SignedHeaders=", names,
                      ", Signature=", absl::BytesToHexString(signature));
}

MockS3::Reply MockS3::Respond(const Request& request) {
  const std::lock_guard lock(mutex_);
  if (!script_.empty()) {
    Reply reply = std::move(script_.front());
    script_.pop_front();
    return reply;
  }
  if (!IsSigned(request)) return Error(403, "SignatureDoesNotMatch");
  if (ValueOf(request.headers, "x-amz-security-token") != token_) {
    return Error(400, "ExpiredToken");
  }
  EXPECT_EQ(ValueOf(request.headers, "x-amz-content-sha256"),
            MockSha256Hex(request.body));
  const bool virtual_host =
      absl::StartsWith(ValueOf(request.headers, "host"), kBucket);
  const std::pair<std::string, std::string> place = absl::StrSplit(
      virtual_host ? kBucket + request.path : request.path.substr(1),
      absl::MaxSplits('/', 1));
  if (place.first != kBucket) return Error(404, "NoSuchBucket");
  const std::string& key = place.second;
  if (key.empty()) return Page(request);
  if (request.method == "PUT") {
    EXPECT_EQ(ValueOf(request.headers, "content-md5"),
              absl::Base64Escape(MockDigest(EVP_md5(), request.body)));
    objects_[key] = request.body;
    return Http(200, "");
  }
  if (!objects_.contains(key)) return Error(404, "NoSuchKey");
  if (request.method == "GET") return Http(200, objects_[key]);
  objects_.erase(key);
  return Http(204, "");
}

MockS3::Reply MockS3::Page(const Request& request) const {
  EXPECT_EQ(ValueOf(request.query, "list-type"), "2");
  const std::string prefix = ValueOf(request.query, "prefix");
  const std::string token = ValueOf(request.query, "continuation-token");
  auto next = objects_.lower_bound(
      token.empty() ? prefix : token.substr(kTokenPrefix.size()));
  const std::string after = ValueOf(request.query, "start-after");
  while (next != objects_.end() && next->first <= after) ++next;
  const auto more = [&] {
    return next != objects_.end() && absl::StartsWith(next->first, prefix);
  };
  std::string xml = "<ListBucketResult xmlns=\"urn:mock\">\n";
  const bool groups = ValueOf(request.query, "delimiter") == "/";
  for (size_t i = 0; i < page_size_ && more(); ++i, ++next) {
    const size_t slash = next->first.find('/', prefix.size());
    if (groups && slash != std::string::npos) {
      const std::string folder = next->first.substr(0, slash + 1);
      absl::StrAppend(&xml, "<CommonPrefixes>", XmlElement("Prefix", folder),
                      "</CommonPrefixes>\n");
      next = std::prev(objects_.upper_bound(folder + "\xff"));
      continue;
    }
    absl::StrAppend(&xml, "<Contents>", XmlElement("Key", next->first),
                    "<Owner/><Size>", next->second.size(),
                    "</Size></Contents>\n");
  }
  xml += XmlElement("IsTruncated", more() ? "true" : "false");
  if (more()) {
    xml += XmlElement("NextContinuationToken",
                      absl::StrCat(kTokenPrefix, next->first));
  }
  return Http(200, xml + "</ListBucketResult>");
}

}  // namespace kv739::backup
