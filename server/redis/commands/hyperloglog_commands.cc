// PFADD, PFCOUNT and PFMERGE, on strings in the format of Redis, so that values
// can move between the two.
#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstdint>
#include <string>

#include "absl/strings/match.h"
#include "kv/base/coding.h"
#include "server/redis/commands/command.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {
namespace {

uint64_t MurmurHash64A(absl::string_view bytes) {
  constexpr uint64_t kFactor = 0xc6a4a7935bd1e995;
  constexpr uint64_t kSeed = 0xadc83b19;
  const auto fold = [](uint64_t bits) { return bits ^ bits >> 47; };
  uint64_t hash = kSeed ^ bytes.size() * kFactor;
  kv::Reader in(bytes);
  for (uint64_t word = 0; in.Fixed64(&word);) {
    hash = (hash ^ fold(word * kFactor) * kFactor) * kFactor;
  }
  for (size_t n = 0; n < in.rest().size(); ++n) {
    hash ^= uint64_t{static_cast<uint8_t>(in.rest()[n])} << 8 * n;
  }
  if (!in.done()) hash *= kFactor;
  return fold(fold(hash) * kFactor);
}

// A value is "HYLL", its encoding, three zeros, a cached count, and the
// registers. The dense encoding has six bits for each. The sparse one has runs:
//
//   00rrrrrr           r + 1 zeros
//   01rrrrrr rrrrrrrr  r + 1 zeros
//   1vvvvvrr           r + 1 times v + 1
class HyperLogLog {
 public:
  // Merges the value of argument `n`. False after replying with an error.
  bool Merge(KeyContext& c, size_t n) {
    const Value* const value = c.keys().Read(c.Key(n));
    if (value == nullptr || !c.CheckString(value)) return value == nullptr;
    const absl::string_view bytes = value->string;
    const absl::string_view body = absl::ClippedSubstr(bytes, kHeaderBytes);
    if (bytes.size() < kHeaderBytes || !absl::StartsWith(bytes, "HYLL") ||
        (bytes[4] != kSparse &&
         (bytes[4] != kDense || body.size() != kDenseBytes))) {
      return c.Fail("WRONGTYPE Key is not a valid HyperLogLog string value.");
    }
    c.keys().CountWork(4 * kRegisters);
    return (bytes[4] == kDense ? MergeDense(body) : MergeSparse(body)) ||
           c.Fail("INVALIDOBJ Corrupted HLL object detected");
  }

  // True if that changes a register.
  bool Add(absl::string_view element) {
    const uint64_t hash = MurmurHash64A(element);
    return Raise(
        hash % kRegisters,
        1 + std::countr_zero(hash / kRegisters | uint64_t{1} << kHashBits));
  }

  // The estimator of O. Ertl, "New cardinality estimation algorithms for
  // HyperLogLog sketches" (2017).
  int64_t Count() const {
    constexpr double kAll = kRegisters;
    std::array<int, 64> counts = {};
    for (const uint8_t value : registers_) ++counts[value];
    double sum = kAll * Tau(1 - counts[kHashBits + 1] / kAll);
    for (int value = kHashBits; value > 0; --value)
      sum = (sum + counts[value]) / 2;
    sum += kAll * Sigma(counts[0] / kAll);
    return std::llround(0.5 / std::log(2) * kAll * kAll / sum);
  }

  // It keeps the key's time to live.
  bool Store(KeyContext& c) const {
    std::string body;
    const bool is_sparse = EncodeSparse(&body);
    if (!is_sparse) body = EncodeDense();
    if (!c.CheckValueSize(kHeaderBytes + body.size())) return false;
    std::string& bytes = c.keys().Modify(c.Key(1)).string;
    bytes.assign("HYLL").resize(kHeaderBytes);
    bytes[4] = is_sparse ? kSparse : kDense;
    bytes.back() = '\x80';  // the cached count is not valid
    bytes += body;
    return true;
  }

 private:
  static constexpr size_t kRegisters = 1 << 14;
  static constexpr int kHashBits = 50;  // beside those that choose a register
  static constexpr size_t kHeaderBytes = 16;
  static constexpr size_t kDenseBytes = kRegisters * 6 / 8;
  static constexpr size_t kMostSparseBytes = 3000 - kHeaderBytes;
  static constexpr char kDense = 0;
  static constexpr char kSparse = 1;

  static double Sigma(double x) {
    if (x == 1) return INFINITY;
    double sum = x;
    for (double weight = 1, before = -1; sum != before; weight *= 2) {
      before = sum;
      x *= x;
      sum += x * weight;
    }
    return sum;
  }
  static double Tau(double x) {
    if (x == 0 || x == 1) return 0;
    double sum = 1 - x;
    for (double weight = 0.5, before = -1; sum != before; weight /= 2) {
      before = sum;
      x = std::sqrt(x);
      sum -= (1 - x) * (1 - x) * weight;
    }
    return sum / 3;
  }

  bool Raise(size_t n, uint32_t value) {
    if (value <= registers_[n]) return false;
    registers_[n] = value;
    return true;
  }

  bool MergeDense(absl::string_view body) {
    for (size_t n = 0; n < kRegisters; n += 4, body.remove_prefix(3)) {
      uint32_t bits = 0;
      for (int byte = 0; byte < 3; ++byte)
        bits |= static_cast<uint8_t>(body[byte]) << 8 * byte;
      for (int next = 0; next < 4; ++next)
        Raise(n + next, bits >> 6 * next & 63);
    }
    return true;
  }
  std::string EncodeDense() const {
    std::string body;
    for (size_t n = 0; n < kRegisters; n += 4) {
      uint32_t bits = 0;
      for (int next = 0; next < 4; ++next)
        bits |= registers_[n + next] << 6 * next;
      for (int byte = 0; byte < 3; ++byte)
        body.push_back(static_cast<char>(bits >> 8 * byte));
    }
    return body;
  }

  bool MergeSparse(absl::string_view body) {
    kv::Reader in(body);
    size_t n = 0;
    for (uint8_t code = 0, low = 0; in.Byte(&code);) {
      if (code < 0x40) {
        n += code + 1;
      } else if (code < 0x80) {
        if (!in.Byte(&low)) return false;
        n += ((code & 63) << 8 | low) + 1;
      } else {
        if (n + (code & 3) >= kRegisters) return false;
        for (int run = 0; run <= (code & 3); ++run)
          Raise(n++, (code >> 2 & 31) + 1);
      }
    }
    return n == kRegisters;
  }
  // False if the registers need the dense encoding.
  bool EncodeSparse(std::string* body) const {
    for (size_t n = 0; n < kRegisters;) {
      const uint8_t value = registers_[n];
      const size_t end = std::min(kRegisters, value == 0 ? kRegisters : n + 4);
      size_t more = 0;
      for (++n; n < end && registers_[n] == value; ++n) ++more;
      if (value == 0 && more >= 64)
        body->push_back(static_cast<char>(0x40 | more >> 8));
      body->push_back(static_cast<char>(
          value == 0 ? more : 0x80 | (value - 1) << 2 | more));
      if (value > 32 || body->size() > kMostSparseBytes) return false;
    }
    return true;
  }

  std::array<uint8_t, kRegisters> registers_ = {};
};

bool MergeAllKeys(KeyContext& c, HyperLogLog* all) {
  for (size_t n = 1; n < c.size(); ++n) c.keys().Prefetch(c.Key(n));
  for (size_t n = 1; n < c.size(); ++n) {
    if (!all->Merge(c, n)) return false;
  }
  return true;
}

void RunPfAdd(KeyContext& c) {
  HyperLogLog all;
  if (!c.CheckNewKey(1) || !all.Merge(c, 1)) return;
  bool changed = c.keys().Read(c.Key(1)) == nullptr;
  for (size_t n = 2; n < c.size(); ++n) changed |= all.Add(c[n]);
  if (!changed || all.Store(c)) c.reply().Integer(changed ? 1 : 0);
}

void RunPfCount(KeyContext& c) {
  HyperLogLog all;
  if (MergeAllKeys(c, &all)) c.reply().Integer(all.Count());
}

void RunPfMerge(KeyContext& c) {
  HyperLogLog all;
  if (c.CheckNewKey(1) && MergeAllKeys(c, &all) && all.Store(c)) c.reply().Ok();
}

}  // namespace

absl::Span<const Command> HyperLogLogCommands() {
  static constexpr Command kRows[] = {
      {"pfadd", -2, Command::kWrite, kOneKey, RunPfAdd},
      {"pfcount", -2, Command::kRead, kAllKeys, RunPfCount},
      {"pfmerge", -2, Command::kWrite, kOneKey, RunPfMerge},
  };
  return kRows;
}

}  // namespace kv739::redis
