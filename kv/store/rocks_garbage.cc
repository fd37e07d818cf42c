#include "kv/store/rocks_garbage.h"

#include <rocksdb/db.h>

#include <algorithm>
#include <cmath>
#include <numbers>
#include <string>
#include <vector>

#include "kv/store/rocks_support.h"

namespace kv739::kv {
namespace {

constexpr size_t kGarbageSamples = 64;
// File offsets are known per block, so a sample must span several blocks.
constexpr uint64_t kBlocksPerSample = 64;
constexpr uint64_t kMaxSampleBytes = 4 << 20;
// Sampled ranges have bounds of this length.
constexpr size_t kSampleKeyBytes = 32;
// RocksDB counts a sequence number and a type as part of each key.
constexpr uint64_t kKeyTrailerBytes = 8;

// The mean of two big-endian numbers of equal length, rounded down.
std::string MiddleKey(const std::string& low, const std::string& high) {
  std::string middle(low.size(), '\0');
  unsigned carry = 0;
  for (size_t i = low.size(); i-- > 0;) {
    carry += static_cast<uint8_t>(low[i]) + static_cast<uint8_t>(high[i]);
    middle[i] = static_cast<char>(carry & 0xff);
    carry >>= 8;
  }
  for (char& byte : middle) {
    const unsigned both = carry << 8 | static_cast<uint8_t>(byte);
    byte = static_cast<char>(both >> 1);
    carry = both & 1;
  }
  return middle;
}

// Bisects the key space down to small ranges at given file offsets, and reads
// their live keys.
class LiveSampler {
 public:
  LiveSampler(rocksdb::DB* db, const View& live, uint64_t sample_bytes)
      : db_(db), live_(live), sample_bytes_(sample_bytes) {}

  // Uncompressed bytes of all live keys and values; `otherwise` if no range is
  // small enough to sample.
  absl::StatusOr<double> LiveBytes(double otherwise) {
    const std::string low(kSampleKeyBytes, '\0');
    const std::string high(kSampleKeyBytes, '\xff');
    const uint64_t total = FileBytes(low, high);
    double bytes = otherwise;
    if (total <= kGarbageSamples * sample_bytes_) {
      bytes = Read("", high);
    } else {
      Sample(low, high, 0, total, Offsets(total));
      if (samples_ > 0) bytes = ratios_ / samples_ * static_cast<double>(total);
    }
    if (!status_.ok()) return status_;
    return bytes;
  }

 private:
  // One in each equal part, at varying places: garbage may be periodic.
  static std::vector<uint64_t> Offsets(uint64_t total) {
    std::vector<uint64_t> offsets(kGarbageSamples);
    for (size_t i = 0; i < kGarbageSamples; ++i) {
      const auto part = static_cast<double>(i);
      const double place = part + std::fmod(part * std::numbers::phi, 1);
      offsets[i] = static_cast<uint64_t>(place / kGarbageSamples *
                                         static_cast<double>(total));
    }
    return offsets;
  }

  // The keys [low, high) take up the file offsets [begin, end).
  void Sample(const std::string& low, const std::string& high, uint64_t begin,
              uint64_t end, absl::Span<const uint64_t> offsets) {
    if (offsets.empty() || !status_.ok()) return;
    if (end - begin <= sample_bytes_) {
      const auto weight = static_cast<double>(offsets.size());
      ratios_ += weight * Read(low, high) / static_cast<double>(end - begin);
      samples_ += weight;
      return;
    }
    const std::string middle = MiddleKey(low, high);
    if (middle == low) return;
    const uint64_t split = std::min(end, begin + FileBytes(low, middle));
    const auto before = static_cast<size_t>(
        std::lower_bound(offsets.begin(), offsets.end(), split) -
        offsets.begin());
    Sample(low, middle, begin, split, offsets.first(before));
    Sample(middle, high, split, end, offsets.subspan(before));
  }

  uint64_t FileBytes(const std::string& low, const std::string& high) {
    const rocksdb::Range range(low, high);
    uint64_t bytes = 0;
    status_.Update(ToStatus(db_->GetApproximateSizes(&range, 1, &bytes)));
    return bytes;
  }

  double Read(absl::string_view low, absl::string_view high) {
    uint64_t bytes = 0;
    status_.Update(live_.Scan(
        low, high, [&](absl::string_view key, absl::string_view value) {
          bytes += key.size() + kKeyTrailerBytes + value.size();
          return true;
        }));
    return static_cast<double>(bytes);
  }

  rocksdb::DB* const db_;
  const View& live_;
  const uint64_t sample_bytes_;
  double ratios_ = 0;  // sum of live bytes per file byte
  double samples_ = 0;
  absl::Status status_;
};

}  // namespace

absl::StatusOr<Garbage> EstimateRocksGarbage(rocksdb::DB* db,
                                             const View& live) {
  rocksdb::TablePropertiesCollection files;
  const absl::Status status = ToStatus(db->GetPropertiesOfAllTables(&files));
  if (!status.ok()) return status;
  rocksdb::TableProperties all;
  for (const auto& [name, file] : files) all.Add(*file);
  Garbage garbage;
  if (all.num_data_blocks == 0) return garbage;
  const auto raw = static_cast<double>(all.raw_key_size + all.raw_value_size);
  const uint64_t sample_bytes = std::min(
      kMaxSampleBytes, kBlocksPerSample * all.data_size / all.num_data_blocks);
  const absl::StatusOr<double> live_bytes =
      LiveSampler(db, live, sample_bytes).LiveBytes(raw);
  if (!live_bytes.ok()) return live_bytes.status();
  garbage.share = std::max(0.0, 1 - *live_bytes / raw);
  garbage.deletions = static_cast<double>(all.num_deletions) /
                      static_cast<double>(all.num_entries);
  garbage.deleted_ranges = all.num_range_deletions > 0;
  return garbage;
}

}  // namespace kv739::kv
