#include "tests/benchmark/rival_protocols.h"

#include <cstdint>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace kv739::bench {
namespace {

class Redis final : public RivalProtocol {
 public:
  explicit Redis(int members)
      : wait_(absl::StrCat("WAIT ", members / 2, " 0\r\n")) {}

  std::string Hello() const override { return "PING\r\n"; }

  void Add(const Operation& o, std::string* out) const override {
    absl::StrAppend(out, o.write ? "*3\r\n$3\r\nSET" : "*2\r\n$3\r\nGET",
                    "\r\n$", o.key.size(), "\r\n", o.key, "\r\n");
    if (o.write) {
      absl::StrAppend(out, "$", o.value.size(), "\r\n", o.value, "\r\n");
    }
  }

  // With the primary a majority. It answers only when they have all.
  absl::string_view AfterWrites() const override { return wait_; }

  std::optional<Result> Take(absl::string_view* in) const override {
    const size_t end = in->find("\r\n");
    if (end == absl::string_view::npos) return std::nullopt;
    const absl::string_view line = in->substr(1, end - 1);
    size_t size = end + 2;
    Result result;
    if (in->front() == '-') {
      result = {Outcome::kFailed, std::string(line)};
    } else if (in->front() == '$') {
      size_t value = 0;
      if (absl::SimpleAtoi(line, &value)) {
        size += value + 2;
      } else {
        result.outcome = Outcome::kNotFound;  // -1
      }
    }
    if (in->size() < size) return std::nullopt;
    in->remove_prefix(size);
    return result;
  }

 private:
  const std::string wait_;
};

// Keys are children of the root.
class ZooKeeper final : public RivalProtocol {
 public:
  std::string Hello() const override {
    // Version and last transaction, timeout, no session, an empty password.
    return Sized(absl::StrCat(std::string(12, 0), Int(kSessionMs),
                              std::string(8, 0), Sized(std::string(16, 0))));
  }

  void Add(const Operation& o, std::string* out) const override {
    const std::string path = Sized(absl::StrCat("/", o.key));
    std::string request = Int(1);  // its id, which answers in order do not need
    if (!o.write) {
      absl::StrAppend(&request, Int(kGetData), path, std::string(1, 0));
    } else if (o.kind == Kind::kInsert) {
      absl::StrAppend(&request, Int(kCreate), path, Sized(o.value), Int(1),
                      Int(kAllRights), Sized("world"), Sized("anyone"), Int(0));
    } else {
      absl::StrAppend(&request, Int(kSetData), path, Sized(o.value),
                      Int(kAnyVersion));
    }
    out->append(Sized(request));
  }

  absl::string_view AfterWrites() const override { return ""; }

  std::optional<Result> Take(absl::string_view* in) const override {
    if (in->size() < kErrorAt + 4) return std::nullopt;
    const size_t size = 4 + static_cast<uint32_t>(IntAt(*in, 0));
    if (in->size() < size) return std::nullopt;
    const int32_t error = IntAt(*in, kErrorAt);
    in->remove_prefix(size);
    if (error == 0 || error == kNodeExists) return Result();
    if (error == kNoNode) return Result{Outcome::kNotFound};
    return Result{Outcome::kFailed, absl::StrCat("ZooKeeper's error ", error)};
  }

 private:
  static constexpr int32_t kSessionMs = 40'000;
  static constexpr int32_t kCreate = 1;
  static constexpr int32_t kGetData = 4;
  static constexpr int32_t kSetData = 5;
  static constexpr int32_t kAllRights = 31;
  static constexpr int32_t kAnyVersion = -1;
  static constexpr int32_t kNoNode = -101;
  static constexpr int32_t kNodeExists = -110;
  static constexpr size_t kErrorAt = 16;  // behind size, id and transaction

  static std::string Int(int32_t n) {
    return {static_cast<char>(n >> 24), static_cast<char>(n >> 16),
            static_cast<char>(n >> 8), static_cast<char>(n)};
  }
  static int32_t IntAt(absl::string_view bytes, size_t at) {
    uint32_t n = 0;
    for (const char c : bytes.substr(at, 4))
      n = n << 8 | static_cast<uint8_t>(c);
    return static_cast<int32_t>(n);
  }
  static std::string Sized(absl::string_view bytes) {
    return absl::StrCat(Int(static_cast<int32_t>(bytes.size())), bytes);
  }
};

}  // namespace

std::unique_ptr<RivalProtocol> NewRivalProtocol(absl::string_view name,
                                                int members) {
  if (name == "redis") return std::make_unique<Redis>(members);
  if (name == "zookeeper") return std::make_unique<ZooKeeper>();
  return nullptr;
}

}  // namespace kv739::bench
