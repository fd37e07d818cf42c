#include "server/replica/snapshot/snapshot_store.h"

#include <algorithm>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/snapshot/snapshot.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// One view. The maps are guarded by the store's mutex.
struct Kept {
  raft::GroupId group;
  SnapshotInfo info;
  std::unique_ptr<const kv::SnapshotReader> root;
  // Of streams that have ended: they know the places that they have passed.
  std::map<raft::NodeId, std::unique_ptr<kv::SnapshotReader>> readers;
  std::map<raft::NodeId, std::shared_ptr<OutgoingSnapshot>> outgoing;
  int streams = 0;
  uint64_t used_nanos = 0;
  bool withdrawn = false;

  // What it comes to; none while that is not known.
  std::optional<kv::StateMachine::StateHash> hash;
  bool compares = false;  // with other replicas; that is under way
  bool refused = false;   // by them
  uint64_t made_nanos = 0;
  uint64_t compared_by = 0;  // at the latest
};

// Then the view only keeps deleted data on disk.
bool InstalledByAll(const Kept& entry) {
  return !KV739_PLANTED(D7_sent_snapshot_keeps_deleted_data) &&
         !entry.outgoing.empty() &&
         std::ranges::all_of(entry.outgoing, [](const auto& to_peer) {
           return to_peer.second->installed.load();
         });
}

absl::Status NotServing(raft::GroupId group) {
  return absl::UnavailableError(absl::StrCat(
      "group ", group.value(), ": this replica has no complete state to copy"));
}

}  // namespace

class SnapshotStore::Impl {
 public:
  Impl(kv::Engine* its_engine, Clock* its_clock, OnDamage its_on_damage)
      : engine(its_engine),
        clock(its_clock),
        on_damage(std::move(its_on_damage)) {}

  // Passes it on. Without the mutex.
  const absl::Status& Tell(raft::GroupId group, const absl::Status& status) {
    if (absl::IsDataLoss(status) && on_damage) on_damage(group, status);
    return status;
  }

  // Takes the mutex, but releases the views without it.
  void DropIf(absl::FunctionRef<bool(const Kept&)> drops) {
    std::vector<std::shared_ptr<Kept>> dropped;
    const std::lock_guard lock(mutex);
    const auto gone = std::partition(kept.begin(), kept.end(),
                                     [&](const auto& e) { return !drops(*e); });
    dropped.assign(gone, kept.end());
    kept.erase(gone, kept.end());
  }

  // With the mutex held. Null when there is none.
  std::shared_ptr<Kept> Find(raft::GroupId group,
                             raft::LogPosition position) const {
    for (const auto& entry : kept) {
      if (entry->group == group && entry->info.meta.position == position) {
        return entry;
      }
    }
    return nullptr;
  }
  absl::StatusOr<std::shared_ptr<Kept>> Open(
      raft::GroupId group, std::shared_ptr<const kv::View> view);
  // What the state must come to. UNAVAILABLE: not known yet. Where no audit
  // tells it, `walk` is taken a step further.
  absl::StatusOr<kv::SnapshotChecksum> ChecksumOf(
      Kept* entry, const kv::SnapshotReader& reader,
      kv::StateMachine::HashJob* walk);
  // The same of the newest from this index on.
  Kept* NewestFrom(raft::GroupId group, raft::Index at_least) const {
    Kept* best = nullptr;
    for (const auto& entry : kept) {
      const raft::Index index = entry->info.meta.position.index;
      if (entry->group != group || index < at_least) continue;
      if (best == nullptr || best->info.meta.position.index < index) {
        best = entry.get();
      }
    }
    return best;
  }
  absl::StatusOr<std::shared_ptr<Kept>> Keep(std::shared_ptr<Kept> fresh);
  std::shared_ptr<OutgoingSnapshot> OutgoingTo(Kept* entry, raft::NodeId peer);

  kv::Engine* const engine;
  Clock* const clock;
  const OnDamage on_damage;
  mutable std::mutex mutex;  // guards what follows
  std::vector<std::shared_ptr<Kept>> kept;
  std::set<raft::GroupId> serving;
  std::map<raft::GroupId, SnapshotCounts> sent;
};

absl::StatusOr<std::shared_ptr<Kept>> SnapshotStore::Impl::Open(
    raft::GroupId group, std::shared_ptr<const kv::View> view) {
  auto reader = kv::SnapshotReader::Open(
      view != nullptr ? view : engine->NewView(), group);
  if (!reader.ok()) return reader.status();
  auto entry = std::make_shared<Kept>();
  entry->group = group;
  const kv::SnapshotDescription& meta = (*reader)->meta();
  entry->info.meta = {meta.applied, meta.configuration};
  entry->info.keys = meta.keys;
  entry->info.bytes = meta.bytes;
  entry->root = *std::move(reader);
  entry->compares = view != nullptr;
  entry->made_nanos = clock->MonotonicNanos();
  // Our own hash may never come: a newer audit may take its place.
  entry->compared_by = entry->made_nanos + kKeptIdleNanos;
  return entry;
}

absl::StatusOr<kv::SnapshotChecksum> SnapshotStore::Impl::ChecksumOf(
    Kept* entry, const kv::SnapshotReader& reader,
    kv::StateMachine::HashJob* walk) {
  std::optional<kv::StateMachine::StateHash> hash;
  {
    const std::lock_guard lock(mutex);
    hash = entry->hash;
    if (entry->refused && !KV739_PLANTED(S5_short_snapshot_taken)) {
      return absl::FailedPreconditionError(
          "this state was found to differ from other replicas");
    }
    if (entry->compares && clock->MonotonicNanos() < entry->compared_by) {
      return absl::UnavailableError("a consistency check is in progress");
    }
  }
  if (!hash) {
    if (walk->Step(kChecksumStepBytes)) {
      return absl::UnavailableError(
          "the checksum of the state is being computed");
    }
    auto own = walk->Run();
    if (!own.ok()) return own.status();
    hash = *std::move(own);
    const std::lock_guard lock(mutex);
    entry->hash = hash;
  }
  if (hash->records != reader.made().records &&
      !KV739_PLANTED(S5_short_snapshot_taken)) {
    return absl::DataLossError(absl::StrCat(
        "two reads of the same state returned ", reader.made().records, " and ",
        hash->records, " records"));
  }
  return kv::SnapshotChecksum{hash->hash, hash->keys};
}

// The one that is kept from now on: another thread may have been first.
absl::StatusOr<std::shared_ptr<Kept>> SnapshotStore::Impl::Keep(
    std::shared_ptr<Kept> fresh) {
  std::shared_ptr<Kept> dropped;  // let go without the mutex
  const std::lock_guard lock(mutex);
  if (!serving.contains(fresh->group)) return NotServing(fresh->group);
  if (auto known = Find(fresh->group, fresh->info.meta.position)) return known;
  if (kept.size() >= kMaxKeptSnapshots) {
    auto oldest = kept.end();
    for (auto it = kept.begin(); it != kept.end(); ++it) {
      if ((*it)->streams > 0) continue;
      if (oldest == kept.end() || (*it)->used_nanos < (*oldest)->used_nanos) {
        oldest = it;
      }
    }
    if (oldest == kept.end()) {
      return absl::ResourceExhaustedError(absl::StrCat(
          kMaxKeptSnapshots, " snapshots are being sent by this server"));
    }
    dropped = std::move(*oldest);
    kept.erase(oldest);
  }
  fresh->used_nanos = clock->MonotonicNanos();
  kept.push_back(fresh);
  return fresh;
}

std::shared_ptr<OutgoingSnapshot> SnapshotStore::Impl::OutgoingTo(
    Kept* entry, raft::NodeId peer) {
  std::shared_ptr<OutgoingSnapshot>& outgoing = entry->outgoing[peer];
  if (outgoing == nullptr) {
    outgoing = std::make_shared<OutgoingSnapshot>();
    outgoing->group = entry->group;
    outgoing->peer = peer;
    outgoing->info = entry->info;
    outgoing->begin_nanos = clock->MonotonicNanos();
  }
  outgoing->installed.store(false);
  outgoing->active_nanos.store(clock->MonotonicNanos());
  return outgoing;
}

class SnapshotStore::Cursor : public SnapshotCursor {
 public:
  Cursor(std::shared_ptr<Impl> store, std::shared_ptr<Kept> kept,
         std::unique_ptr<kv::SnapshotReader> reader,
         std::shared_ptr<OutgoingSnapshot> outgoing)
      : store_(std::move(store)),
        kept_(std::move(kept)),
        reader_(std::move(reader)),
        walk_(reader_->BeginHash()),
        outgoing_(std::move(outgoing)),
        begin_nanos_(store_->clock->MonotonicNanos()) {
    outgoing_->streams.fetch_add(1);
  }

  ~Cursor() override {
    outgoing_->streams.fetch_sub(1);
    const uint64_t now = store_->clock->MonotonicNanos();
    const std::lock_guard lock(store_->mutex);
    --kept_->streams;
    kept_->used_nanos = now;
    SnapshotCounts& counts = store_->sent[kept_->group];
    counts.nanos += now - begin_nanos_;
    counts.bytes += bytes_;
    ++(ended_ ? counts.done : counts.failures);
    kept_->readers[outgoing_->peer] = std::move(reader_);
  }

  const SnapshotInfo& info() const override { return kept_->info; }

  absl::StatusOr<bool> Next(std::string* chunk) override {
    {
      const std::lock_guard lock(store_->mutex);
      if (!store_->serving.contains(kept_->group)) {
        return NotServing(kept_->group);
      }
      if (kept_->withdrawn) {
        return absl::NotFoundError(
            "the leader no longer has the log that follows this snapshot");
      }
      kept_->used_nanos = store_->clock->MonotonicNanos();
    }
    waits_ = false;
    if (!last_.empty()) return NextIsLast(chunk);
    absl::StatusOr<bool> more = reader_->Next(chunk);
    if (!more.ok()) return store_->Tell(kept_->group, more.status());
    outgoing_->active_nanos.store(store_->clock->MonotonicNanos());
    outgoing_->keys.store(reader_->made().records);
    if (!*more) {
      ended_ = true;
      outgoing_->complete.store(true);
    } else if (reader_->done()) {
      last_.swap(*chunk);
      return NextIsLast(chunk);
    } else {
      previous_ = *chunk;
      previous_nanos_ = store_->clock->MonotonicNanos();
    }
    return more;
  }
  bool waits() const override { return waits_; }
  std::optional<kv::SnapshotChecksum> checksum() const override {
    return checksum_;
  }

  void Sent(uint64_t bytes) override {
    bytes_ += bytes;
    outgoing_->bytes.fetch_add(bytes);
    outgoing_->active_nanos.store(store_->clock->MonotonicNanos());
  }

 private:
  absl::StatusOr<bool> NextIsLast(std::string* chunk) {
    const auto checksum =
        store_->ChecksumOf(kept_.get(), *reader_, walk_.get());
    waits_ = absl::IsUnavailable(checksum.status());
    // Somebody waits, and the view is his.
    const uint64_t now = store_->clock->MonotonicNanos();
    outgoing_->active_nanos.store(now);
    if (waits_ && !previous_.empty() &&
        now - previous_nanos_ >= kSignOfLifeNanos) {
      previous_nanos_ = now;
      *chunk = previous_;
      return true;
    }
    if (!checksum.ok()) return store_->Tell(kept_->group, checksum.status());
    checksum_ = *checksum;
    chunk->swap(last_);
    last_.clear();
    return true;
  }

  const std::shared_ptr<Impl> store_;
  const std::shared_ptr<Kept> kept_;
  std::unique_ptr<kv::SnapshotReader> reader_;
  const std::unique_ptr<kv::StateMachine::HashJob> walk_;
  const std::shared_ptr<OutgoingSnapshot> outgoing_;
  const uint64_t begin_nanos_;
  uint64_t bytes_ = 0;
  bool ended_ = false;
  std::string last_;  // the last chunk while it is held back
  // The chunk before that one, which is repeated as a sign of life.
  std::string previous_;
  uint64_t previous_nanos_ = 0;  // when it was sent last
  bool waits_ = false;
  std::optional<kv::SnapshotChecksum> checksum_;
};

SnapshotStore::SnapshotStore(kv::Engine* engine, Clock* clock,
                             OnDamage on_damage)
    : impl_(std::make_shared<Impl>(engine, clock, std::move(on_damage))) {}

// The views go now; what cursors still hold of it goes with them.
SnapshotStore::~SnapshotStore() {
  std::vector<std::shared_ptr<Kept>> dropped;
  const std::lock_guard lock(impl_->mutex);
  impl_->serving.clear();
  dropped.swap(impl_->kept);
}

absl::StatusOr<std::shared_ptr<OutgoingSnapshot>> SnapshotStore::Prepare(
    raft::GroupId group, raft::NodeId peer, raft::Index at_least,
    std::shared_ptr<const kv::View> audited) {
  {
    const std::lock_guard lock(impl_->mutex);
    Kept* best = impl_->NewestFrom(group, at_least);
    if (best != nullptr) return impl_->OutgoingTo(best, peer);
  }
  auto fresh = impl_->Open(group, std::move(audited));
  if (fresh.ok()) fresh = impl_->Keep(*std::move(fresh));
  if (!fresh.ok()) return fresh.status();
  if ((*fresh)->info.meta.position.index < at_least) {
    return absl::UnavailableError(absl::StrCat(
        "this replica has not yet applied entry ", at_least.value(),
        ", which added the receiver to the group"));
  }
  const std::lock_guard lock(impl_->mutex);
  return impl_->OutgoingTo(fresh->get(), peer);
}

absl::StatusOr<std::unique_ptr<SnapshotCursor>> SnapshotStore::OpenSnapshot(
    raft::NodeId to, const SnapshotRequest& request) {
  std::shared_ptr<Kept> entry;
  {
    const std::lock_guard lock(impl_->mutex);
    if (!impl_->serving.contains(request.group)) {
      return NotServing(request.group);
    }
    if (request.position.index) {
      entry = impl_->Find(request.group, request.position);
    }
  }
  if (entry == nullptr) {
    // States of equal positions are equal, so another node's snapshot goes on
    // from a view of ours that happens to stand there.
    auto fresh = impl_->Open(request.group, nullptr);
    if (fresh.ok() && request.position.index &&
        (*fresh)->info.meta.position != request.position) {
      return absl::NotFoundError(absl::StrCat(
          "group ", request.group.value(), ": the snapshot at index ",
          request.position.index.value(), " is not available"));
    }
    // What only this receiver has given up would keep deleted data on disk.
    impl_->DropIf([&](const Kept& old) {
      return old.group == request.group && old.streams == 0 &&
             old.outgoing.size() == 1 && old.readers.contains(to);
    });
    if (fresh.ok()) fresh = impl_->Keep(*std::move(fresh));
    if (!fresh.ok()) return impl_->Tell(request.group, fresh.status());
    entry = *std::move(fresh);
  }
  std::unique_ptr<kv::SnapshotReader> reader;
  std::shared_ptr<OutgoingSnapshot> outgoing;
  {
    const std::lock_guard lock(impl_->mutex);
    ++entry->streams;
    entry->used_nanos = impl_->clock->MonotonicNanos();
    outgoing = impl_->OutgoingTo(entry.get(), to);
    const auto known = entry->readers.find(to);
    if (known != entry->readers.end()) {
      reader = std::move(known->second);
      entry->readers.erase(known);
    }
  }
  if (reader == nullptr) reader = entry->root->Fork();
  const absl::Status status = impl_->Tell(
      request.group, reader->Seek(request.next_chunk, request.last_key));
  // From here on it ends as any stream does.
  auto cursor = std::make_unique<Cursor>(impl_, std::move(entry),
                                         std::move(reader), outgoing);
  if (!status.ok()) return status;
  return cursor;
}

void SnapshotStore::SetServing(raft::GroupId group, bool serving) {
  {
    const std::lock_guard lock(impl_->mutex);
    if (serving) {
      impl_->serving.insert(group);
      return;
    }
    impl_->serving.erase(group);
  }
  // What it was, it may not have been rightly.
  impl_->DropIf([group](const Kept& entry) { return entry.group == group; });
}

bool SnapshotStore::Keeps(raft::GroupId group,
                          raft::LogPosition position) const {
  const std::lock_guard lock(impl_->mutex);
  return impl_->Find(group, position) != nullptr;
}

bool SnapshotStore::KeepsFrom(raft::GroupId group, raft::Index at_least) const {
  const std::lock_guard lock(impl_->mutex);
  return impl_->NewestFrom(group, at_least) != nullptr;
}

std::vector<std::shared_ptr<OutgoingSnapshot>> SnapshotStore::Outgoing(
    raft::GroupId group) const {
  std::vector<std::shared_ptr<OutgoingSnapshot>> all;
  const std::lock_guard lock(impl_->mutex);
  for (const auto& entry : impl_->kept) {
    if (entry->group != group) continue;
    for (const auto& to_peer : entry->outgoing) all.push_back(to_peer.second);
  }
  return all;
}

void SnapshotStore::Withdraw(raft::GroupId group, raft::LogPosition position) {
  std::shared_ptr<Kept> dropped;  // released without the mutex
  const std::lock_guard lock(impl_->mutex);
  dropped = impl_->Find(group, position);
  if (dropped == nullptr) return;
  dropped->withdrawn = true;
  std::erase(impl_->kept, dropped);
}

void SnapshotStore::Hashed(raft::GroupId group, raft::LogPosition position,
                           const kv::StateMachine::StateHash& hash) {
  const uint64_t now = impl_->clock->MonotonicNanos();
  const std::lock_guard lock(impl_->mutex);
  const std::shared_ptr<Kept> entry = impl_->Find(group, position);
  if (entry == nullptr || entry->hash) return;
  entry->hash = hash;
  // The others may be as slow again.
  entry->compared_by = now + (now - entry->made_nanos) + kComparedNanos;
}

void SnapshotStore::Compared(raft::GroupId group, raft::LogPosition position,
                             bool right) {
  std::shared_ptr<Kept> dropped;
  const std::lock_guard lock(impl_->mutex);
  const std::shared_ptr<Kept> entry = impl_->Find(group, position);
  if (entry == nullptr) return;
  if (right) {
    entry->compares = false;
    return;
  }
  // Streams that still read it do not get the last chunk.
  entry->refused = true;
  std::erase(impl_->kept, entry);
  dropped = entry;
}

void SnapshotStore::StopComparing(raft::GroupId group) {
  if (KV739_PLANTED(S8_snapshot_waits_for_an_abandoned_check)) return;
  const std::lock_guard lock(impl_->mutex);
  for (const auto& entry : impl_->kept) {
    if (entry->group == group) entry->compares = false;
  }
}

void SnapshotStore::Expire(bool disk_full) {
  constexpr uint64_t kKeptOnFullDiskNanos = 10'000'000'000;
  const uint64_t now = impl_->clock->MonotonicNanos();
  impl_->DropIf([&](const Kept& entry) {
    return entry.streams == 0 &&
           (now >= TransferDeadline(entry.made_nanos, entry.used_nanos,
                                    kKeptIdleNanos) ||
            (disk_full && now >= entry.made_nanos + kKeptOnFullDiskNanos) ||
            InstalledByAll(entry));
  });
}

void SnapshotStore::AddStats(raft::GroupId group, ReplicaStats* stats) const {
  const uint64_t now = impl_->clock->MonotonicNanos();
  const std::lock_guard lock(impl_->mutex);
  if (const auto sent = impl_->sent.find(group); sent != impl_->sent.end()) {
    stats->sent = sent->second;
  }
  for (const auto& entry : impl_->kept) {
    if (entry->group != group) continue;
    for (const auto& [peer, outgoing] : entry->outgoing) {
      if (outgoing->streams.load() == 0) continue;
      SnapshotTransferStats transfer;
      transfer.peer = peer;
      transfer.index = entry->info.meta.position.index;
      transfer.bytes = outgoing->bytes.load();
      transfer.keys = outgoing->keys.load();
      transfer.total_bytes = entry->info.bytes;
      transfer.total_keys = entry->info.keys;
      transfer.nanos = now - outgoing->begin_nanos;
      stats->sending.push_back(transfer);
    }
  }
}

}  // namespace kv739::server
