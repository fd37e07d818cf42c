// An S3 server on the loopback interface, with one bucket and scripted faults.
// It checks signatures and checksums as strictly as Amazon documents them.
#ifndef KV739_TESTS_UNIT_CLIENT_BACKUP_STORAGES_MOCK_S3_H_
#define KV739_TESTS_UNIT_CLIENT_BACKUP_STORAGES_MOCK_S3_H_

#include <openssl/ssl.h>

#include <atomic>
#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/security/pki.h"

namespace kv739::backup {

class MockS3 {
 public:
  static constexpr char kBucket[] = "bucket";
  static constexpr char kKeyId[] = "mock-key-id";
  static constexpr char kSecret[] = "mock/secret+1:=";

  struct Reply {
    std::string bytes;
    bool close = false;  // otherwise it waits for the next request
  };
  static Reply Http(int status, const std::string& body,
                    const std::string& headers = "");
  static Reply Error(int status, const std::string& code,
                     const std::string& more_xml = "");

  explicit MockS3(const test::Issued* certificate = nullptr);
  ~MockS3();
  MockS3(const MockS3&) = delete;
  MockS3& operator=(const MockS3&) = delete;

  std::string Endpoint(const std::string& host = "127.0.0.1") const;
  // The next `count` requests get `reply` and have no effect.
  void Script(const Reply& reply, int count = 1);
  void Store(const std::string& key, const std::string& bytes);
  void Require(const std::string& secret, const std::string& token);
  void SetPageSize(size_t objects);
  int requests() const { return requests_; }
  int connections() const { return connections_; }

 private:
  struct Request;

  void Accept();
  void Serve(int socket);
  static bool ReadRequest(BIO* stream, Request* request);
  Reply Respond(const Request& request);
  bool IsSigned(const Request& request) const;
  Reply Page(const Request& request) const;

  SSL_CTX* tls_ = nullptr;
  int listener_ = -1;
  int port_ = 0;
  std::atomic<int> requests_ = 0;
  std::atomic<int> connections_ = 0;
  std::thread acceptor_;
  std::vector<int> sockets_;  // these two belong to the acceptor until it ends
  std::vector<std::thread> threads_;

  std::mutex mutex_;  // guards the rest
  std::deque<Reply> script_;
  std::map<std::string, std::string> objects_;
  std::string secret_ = kSecret;
  std::string token_;
  size_t page_size_ = 3;
};

}  // namespace kv739::backup

#endif  // KV739_TESTS_UNIT_CLIENT_BACKUP_STORAGES_MOCK_S3_H_
