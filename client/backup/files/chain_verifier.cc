#include "client/backup/files/chain_verifier.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "client/backup/files/block_file.h"
#include "client/backup/files/record_reader.h"
#include "kv/base/plural.h"

namespace kv739::backup {
namespace {

constexpr size_t kCutsPerMerge = 256;  // of 64 KiB each

// Of a name that a manifest has, which the repository has checked.
FileName NameOf(const FileRef& file) {
  return FileName::Parse(file.name).value_or(FileName());
}

bool NoSerialFalls(const std::vector<kv::Version>& before,
                   const std::vector<kv::Version>& after) {
  return std::equal(before.begin(), before.end(), after.begin(),
                    std::less_equal<>());
}

// What the keys come to at each of several cuts. A record that counts at a
// range of cuts is added at its first and subtracted after its last.
class CutSums {
 public:
  explicit CutSums(const std::vector<std::vector<kv::Millis>>* clocks)
      : clocks_(*clocks), changes_(clocks->size() + 1) {}

  void Add(const MergedRecord& merged) {
    const Record& record = merged.record;
    if (!record.exists()) return;
    kv::StateChecksum one;
    one.Add(record.key, record);
    if (record.expiry == 0) {
      AddToRange(one.all, merged.first_cut, merged.end_cut);
      return;
    }
    for (uint32_t cut = merged.first_cut; cut < merged.end_cut; ++cut) {
      if (IsAlive(record, clocks_[cut][record.slot])) {
        AddToRange(one.all, cut, cut + 1);
      }
    }
  }

  std::vector<kv::KeySum> Finish() {
    changes_.pop_back();
    for (size_t n = 1; n < changes_.size(); ++n) {
      changes_[n].Add(changes_[n - 1]);
    }
    return std::move(changes_);
  }

 private:
  void AddToRange(const kv::KeySum& sum, uint32_t first, uint32_t end) {
    changes_[first].Add(sum);
    changes_[end].Add({0 - sum.keys, 0 - sum.hash});
  }

  const std::vector<std::vector<kv::Millis>>& clocks_;
  std::vector<kv::KeySum> changes_;
};

}  // namespace

absl::Status ChainVerifier::ReadFiles(const std::vector<FileName>& manifests) {
  absl::Status status = ReadManifests(manifests);
  if (!status.ok()) return status;
  for (auto& [order, node] : nodes_) LinkToPrevious(&node);
  for (auto& [order, node] : nodes_) {
    status = ReadFilesOf(&node);
    if (!status.ok()) break;
  }
  return status;
}

absl::Status ChainVerifier::ReadManifests(std::vector<FileName> pending) {
  while (!pending.empty()) {
    const FileName name = std::move(pending.back());
    pending.pop_back();
    const auto [entry, is_new] =
        nodes_.try_emplace({name.number, name.ToString()});
    if (!is_new) continue;
    Node& node = entry->second;
    node.name = name;
    absl::StatusOr<StoredManifest> stored = repository_.ReadManifest(name);
    absl::Status status =
        Note(entry->first.second, stored.ok() ? stored->file.bytes : 0,
             stored.status());
    if (!status.ok()) return status;
    if (!stored.ok()) continue;
    ++findings_.readable_manifests;
    Manifest& manifest = stored->manifest;
    // A listing may lack a file that was written while it was made.
    if (manifest.previous) pending.push_back(NameOf(*manifest.previous));
    if (manifest.head) node.function = manifest.head->function;
    node.file = std::move(stored->file);
    node.previous = std::move(manifest.previous);
    node.base = std::move(manifest.base);
    node.events = std::move(manifest.events);
    node.notice = std::move(manifest.notice);
    node.to_compare = manifest.counted.has_value();
    node.restoring = manifest.point && manifest.point->restoring();
    if (node.restoring) ++findings_.restoring_points;
    node.whole = true;
  }
  return absl::OkStatus();
}

void ChainVerifier::LinkToPrevious(Node* node) {
  if (!node->previous) return;
  const FileRef& previous = *node->previous;
  Node& parent = nodes_.at({NameOf(previous).number, previous.name});
  node->parent = &parent;
  node->function = parent.function;
  if (parent.file == previous) return;
  parent.whole = false;
  findings_.problems.try_emplace(
      previous.name,
      CorruptFile(previous.name, absl::StrCat("it is not the manifest that ",
                                              node->file.name, " names")));
}

absl::Status ChainVerifier::ReadFilesOf(Node* node) {
  if (node->parent != nullptr && !node->parent->whole) node->whole = false;
  for (const bool base : {true, false}) {
    for (const FileRef& file : base ? node->base : node->events) {
      const absl::Status read = ReadRecords(file, base, node->function);
      if (!read.ok()) node->whole = false;
      absl::Status status = Note(file.name, file.bytes, read);
      if (!status.ok()) return status;
    }
  }
  if (!node->notice) return absl::OkStatus();
  const absl::Status read = ReadNotice(*node->notice);
  if (!read.ok()) node->whole = false;
  return Note(node->notice->name, node->notice->bytes, read);
}

absl::Status ChainVerifier::ReadRecords(
    const FileRef& file, bool base, std::optional<kv::SlotFunction> function) {
  absl::StatusOr<std::string> bytes = repository_.Read(file);
  if (!bytes.ok()) return bytes.status();
  RecordReader reader(base, function);
  absl::Status status =
      reader.Open(file.name, *std::move(bytes), repository_.key());
  if (!status.ok()) return status;
  while (true) {
    const absl::StatusOr<bool> more = reader.Next();
    if (!more.ok() || !*more) return more.status();
  }
}

absl::Status ChainVerifier::ReadNotice(const FileRef& file) {
  absl::StatusOr<std::string> bytes = repository_.Read(file);
  if (!bytes.ok()) return bytes.status();
  return DecodeSmallFile(file.name, *std::move(bytes), FileContent::kNotice,
                         repository_.key())
      .status();
}

// Takes the result of reading a file. An error ends the check.
absl::Status ChainVerifier::Note(const std::string& file, uint64_t bytes,
                                 const absl::Status& status) {
  findings_.named.insert(file);
  if (status.ok()) {
    ++findings_.files;
    findings_.bytes += bytes;
  } else if (IsFileProblem(status)) {
    findings_.problems.try_emplace(file, status);
  } else {
    return status;
  }
  return on_read_(bytes) ? absl::OkStatus() : absl::CancelledError("cancelled");
}

absl::Status ChainVerifier::Compare(Storage* scratch,
                                    const MergeLimits& limits) {
  for (auto entry = nodes_.rbegin(); entry != nodes_.rend(); ++entry) {
    Node& node = entry->second;
    if (!node.whole || !node.to_compare) continue;
    absl::Status status = ComparePath(&node, scratch, limits);
    if (!status.ok()) return status;
  }
  return absl::OkStatus();
}

absl::Status ChainVerifier::ComparePath(Node* last, Storage* scratch,
                                        const MergeLimits& limits) {
  std::vector<Node*> path;
  for (Node* node = last; node != nullptr; node = node->parent) {
    path.push_back(node);
  }
  Batch batch;
  batch.input.function = last->function.value_or(kv::SlotFunction::kHash);
  batch.input.limits = limits;
  for (; !path.empty() && last->whole; path.pop_back()) {
    absl::Status status = AddToBatch(path.back(), &batch, scratch);
    if (!status.ok()) return status;
  }
  return CompareBatch(&batch, scratch);
}

absl::Status ChainVerifier::AddToBatch(Node* node, Batch* batch,
                                       Storage* scratch) {
  std::optional<CountedCut> counted;
  if (std::exchange(node->to_compare, false)) {
    absl::StatusOr<StoredManifest> stored =
        repository_.ReadManifest(node->file);
    if (IsFileProblem(stored.status())) {
      Reject({node, node, 0, {}}, stored.status());
      return absl::OkStatus();
    }
    if (!stored.ok()) return stored.status();
    counted = std::move(stored->manifest.counted);
  }
  MergeInput& input = batch->input;
  std::vector<kv::Version> serials;
  if (counted) serials = counted->cut.SlotSerials();
  if (!input.cuts.empty() &&
      (!node->base.empty() || input.cuts.size() == kCutsPerMerge ||
       (counted && !NoSerialFalls(input.cuts.back(), serials)))) {
    absl::Status status = CompareBatch(batch, scratch);
    if (!status.ok()) return status;
  }
  input.base.insert(input.base.end(), node->base.begin(), node->base.end());
  for (const FileRef& file : node->events) {
    input.events.push_back({file, static_cast<uint32_t>(input.cuts.size())});
  }
  if (batch->first_unchecked == nullptr) batch->first_unchecked = node;
  if (!counted) return absl::OkStatus();
  input.cuts.push_back(std::move(serials));
  batch->clocks.push_back(counted->cut.SlotClocks());
  batch->expected.push_back({node,
                             std::exchange(batch->first_unchecked, nullptr),
                             counted->cut.unix_ms, counted->checksum.all});
  return absl::OkStatus();
}

// Leaves the files in the batch, for the next cuts.
absl::Status ChainVerifier::CompareBatch(Batch* batch, Storage* scratch) {
  if (batch->expected.empty() || !batch->expected[0].node->whole) {
    return absl::OkStatus();
  }
  const absl::StatusOr<std::vector<kv::KeySum>> sums = Count(*batch, scratch);
  if (!sums.ok()) {
    if (!absl::IsDataLoss(sums.status())) return sums.status();
    Reject(batch->expected[0], sums.status());
    return absl::OkStatus();
  }
  for (size_t n = 0; n < sums->size(); ++n) {
    if (!Matches(batch->expected[n], (*sums)[n])) break;
  }
  batch->expected.clear();
  batch->clocks.clear();
  batch->input.cuts.clear();
  for (MergeInput::EventFile& file : batch->input.events) file.first_cut = 0;
  return absl::OkStatus();
}

absl::StatusOr<std::vector<kv::KeySum>> ChainVerifier::Count(const Batch& batch,
                                                             Storage* scratch) {
  Merge merge(&repository_, scratch, batch.input);
  CutSums sums(&batch.clocks);
  uint64_t reported = 0;
  const auto report = [&] {
    const uint64_t before = std::exchange(reported, merge.bytes_read());
    return on_read_(reported - before);
  };
  for (bool prepared = false; !prepared;) {
    const absl::StatusOr<bool> done = merge.Prepare();
    if (!done.ok()) return done.status();
    if (!report()) return absl::CancelledError("cancelled");
    prepared = *done;
  }
  while (true) {
    const absl::StatusOr<const MergedRecord*> next = merge.Next();
    if (!next.ok()) return next.status();
    if (reported != merge.bytes_read() && !report()) {
      return absl::CancelledError("cancelled");
    }
    if (*next == nullptr) return sums.Finish();
    sums.Add(**next);
  }
}

bool ChainVerifier::Matches(const Batch::Expected& expected,
                            const kv::KeySum& sum) {
  if (sum == expected.sum) {
    ++findings_.comparisons;
    if (expected.unix_ms >= findings_.compared_unix_ms) {
      findings_.compared_unix_ms = expected.unix_ms;
      findings_.keys = sum.keys;
    }
    return true;
  }
  Reject(expected,
         absl::DataLossError(absl::StrCat(
             "the files up to ", expected.node->file.name,
             " do not match the replicas at ", FormatDate(expected.unix_ms),
             ": they have ", kv::Counted(sum.keys, "key"),
             ", and the replicas counted ", expected.sum.keys,
             sum.keys == expected.sum.keys ? " with another checksum" : "",
             "; make a new backup")));
  return false;
}

// The fault may lie anywhere after the previous comparison.
void ChainVerifier::Reject(const Batch::Expected& expected,
                           const absl::Status& why) {
  findings_.problems.try_emplace(expected.node->file.name, why);
  expected.first_unchecked->whole = false;
  for (auto& [order, node] : nodes_) {
    if (node.parent != nullptr && !node.parent->whole) node.whole = false;
  }
}

std::vector<FileName> ChainVerifier::WholePoints() const {
  std::vector<FileName> points;
  for (const auto& [order, node] : nodes_) {
    if (node.whole && !node.restoring &&
        node.name.kind == FileName::Kind::kPoint) {
      points.push_back(node.name);
    }
  }
  return points;
}

}  // namespace kv739::backup
