#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <optional>

#include "absl/strings/str_cat.h"
#include "tests/benchmark/wide_driver/store.h"

namespace kv739::wide {
namespace {

Words CommandOn(const char* name, Words keys) {
  keys.insert(keys.begin(), name);
  return keys;
}

Words SetsOf(const Words& keys, const std::string& value) {
  Words words = {"MSET"};
  for (const std::string& key : keys) {
    words.push_back(key);
    words.push_back(value);
  }
  return words;
}

class RedisStore final : public Store {
 public:
  RedisStore(uint16_t port, size_t replicas) : replicas_(replicas) {
    const sockaddr_in to = {.sin_family = AF_INET,
                            .sin_port = htons(port),
                            .sin_addr = {htonl(INADDR_LOOPBACK)}};
    if (connect(socket_, reinterpret_cast<const sockaddr*>(&to), sizeof to) !=
        0) {
      Fail(absl::StrCat("cannot connect to port ", port));
    }
    const int on = 1;
    setsockopt(socket_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  }
  ~RedisStore() override { close(socket_); }

  size_t Get(const std::string& key) override {
    return Send({{"GET", key}}, /*writes=*/false).value_or(0);
  }
  void Put(const std::string& key, const std::string& value) override {
    Send({{"SET", key, value}}, /*writes=*/true);
  }
  size_t GetMany(const Words& keys) override {
    return Send({CommandOn("MGET", keys)}, /*writes=*/false).value_or(0);
  }
  void PutMany(const Words& keys, const std::string& value) override {
    Send({SetsOf(keys, value)}, /*writes=*/true);
  }
  void Update(const Words& keys, const std::string& value) override {
    do {
      Send({CommandOn("WATCH", keys), CommandOn("MGET", keys)},
           /*writes=*/false);
    } while (
        !Send({{"MULTI"}, SetsOf(keys, value), {"EXEC"}}, /*writes=*/true));
  }
  void Pipeline(const std::vector<Words>& commands, bool writes) override {
    Send(commands, writes);
  }

 private:
  // The bytes of a reply's strings; none for a null.
  using Reply = std::optional<size_t>;

  // Returns the reply to the last command.
  Reply Send(const std::vector<Words>& commands, bool writes) {
    std::string out;
    for (const Words& words : commands) {
      absl::StrAppend(&out, "*", words.size(), "\r\n");
      for (const std::string& word : words) {
        absl::StrAppend(&out, "$", word.size(), "\r\n", word, "\r\n");
      }
    }
    const bool waits = writes && replicas_ > 0;
    if (waits) absl::StrAppend(&out, "WAIT ", replicas_, " 0\r\n");
    if (write(socket_, out.data(), out.size()) != std::ssize(out)) {
      Fail("the server has closed the connection");
    }
    Reply last;
    for (size_t n = 0; n < commands.size(); ++n) last = ReadReply();
    if (waits) ReadReply();
    return last;
  }

  Reply ReadReply() {
    const std::string line = ReadLine();
    if (line[0] == '-') Fail(line);
    if (line[0] != '$' && line[0] != '*') return 0;
    if (line[1] == '-') return std::nullopt;
    const size_t size = std::stoul(line.substr(1));
    if (line[0] == '$') return ReadBytes(size + 2).size() - 2;
    size_t bytes = 0;
    for (size_t n = 0; n < size; ++n) bytes += ReadReply().value_or(0);
    return bytes;
  }

  std::string ReadLine() {
    std::string line;
    while (!line.ends_with('\n')) {
      if (begin_ == end_) Fill();
      line += buffer_[begin_++];
    }
    return line;
  }

  std::string ReadBytes(size_t size) {
    std::string bytes;
    bytes.reserve(size);
    while (bytes.size() < size) {
      if (begin_ == end_) Fill();
      const size_t part = std::min(size - bytes.size(), end_ - begin_);
      bytes.append(&buffer_[begin_], part);
      begin_ += part;
    }
    return bytes;
  }

  void Fill() {
    const ssize_t got = read(socket_, buffer_.data(), buffer_.size());
    if (got <= 0) Fail("the server has closed the connection");
    begin_ = 0;
    end_ = got;
  }

  const size_t replicas_;
  const int socket_ = socket(AF_INET, SOCK_STREAM, 0);
  std::vector<char> buffer_ = std::vector<char>(1 << 16);
  size_t begin_ = 0;  // of the unread bytes in `buffer_`
  size_t end_ = 0;
};

}  // namespace

std::unique_ptr<Store> NewRedisStore(const std::string& address,
                                     size_t replicas) {
  const int port = std::stoi(address.substr(address.rfind(':') + 1));
  return std::make_unique<RedisStore>(port, replicas);
}

}  // namespace kv739::wide
