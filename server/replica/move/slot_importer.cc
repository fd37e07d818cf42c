#include "server/replica/move/slot_importer.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// Without a page for this many request timeouts, a move is stalled.
constexpr uint64_t kStalledTimeouts = 4;

uint64_t KeyAndValueBytes(const std::vector<kv::SlotRecord>& records) {
  uint64_t bytes = 0;
  for (const kv::SlotRecord& record : records) {
    bytes += record.size();
  }
  return bytes;
}

}  // namespace

SlotImporter::SlotImporter(const MoverOptions& options, raft::GroupId group,
                           const kv::SlotImport& import, uint64_t now,
                           MovePace* pace, MovePeers* peers)
    : options_(options),
      group_(group),
      move_(import.move),
      pace_(pace),
      peers_(peers),
      checksums_(options),
      catch_up_(options, now),
      now_(now),
      received_at_(now),
      active_at_(now) {
  received_.id = move_;
  Resume(import);
}

void SlotImporter::Resume(const kv::SlotImport& import) {
  next_ = {import.pages, import.changes, import.cursor, import.source};
  rewinding_ = false;
}

void SlotImporter::Advance(const View& view, Requests* requests) {
  now_ = view.now;
  full_ = view.full;
  received_.changes = view.import.changes;
  applied_keys_ = view.import.sum.keys;
  if (absl::c_any_of(window_,
                     [](const Page& page) { return page.taken && !page.at; })) {
    Rewind(options_.retry_ticks);
  }
  if (rewinding_ && window_.empty()) Resume(view.import);
  const kv::GroupInfo* source = view.map.FindGroup(view.import.from);
  if (source == nullptr || source->members.empty()) return;

  if (next_.changes) catch_up_.Begin(now_);
  RequestFenceIfReady(view);
  // Writers are slowed only while that brings the fence closer.
  if ((!ready_ && (caught_up_ || full_)) ||
      now_ - active_at_ > kStalledTimeouts * options_.answer_ticks) {
    catch_up_.Reset(now_);
  }
  peers_->Poll(view.map, {source->id, move_, group_, catch_up_.limit()}, now_,
               &requests->pace);
  RequestPage(*source, requests);
  RequestChecksums(*source, requests);
  pace_->SetWorking(!paused_ || !window_.empty());
}

// ---- requests ----

void SlotImporter::RequestFenceIfReady(const View& view) {
  if (ready_ || !source_done_ || window_.size() > 2 || !view.may_fence ||
      full_ || now_ - received_at_ > options_.count_ticks ||
      !checksums_.Prepared(now_)) {
    return;
  }
  ready_ = true;
  checksums_.ExpectFence();
  sender_ = raft::NodeId();
  requested_.reset();
  request_at_ = 0;
}

bool SlotImporter::WindowIsFull() const {
  // A client's write then waits behind at most one page in the Raft log.
  const bool single = (!next_.changes && pace_->clients_busy()) ||
                      KV739_PLANTED(H9_one_page_in_flight);
  const uint64_t pages = single ? 1 : options_.window_pages;
  uint64_t bytes = 0;
  for (const Page& page : window_) bytes += page.bytes;
  // A page with one large value may exceed page_bytes.
  return window_.size() >= pages ||
         (window_.size() > 1 && bytes >= pages * options_.page_bytes);
}

void SlotImporter::RequestPage(const kv::GroupInfo& source,
                               Requests* requests) {
  paused_ = false;
  if (last_page_ || rewinding_ || now_ < request_at_ || WindowIsFull()) return;
  // After the fence, clients wait for the little that is left.
  if (full_ && !ready_) return;
  paused_ = !next_.changes &&
            (pace_->AtRateLimit() || (pace_->YieldsToClients() && !skipping_));
  if (paused_) {
    // An unanswered request is a stall, whatever the pace.
    if (!requested_ || pace_->AtRateLimit()) active_at_ = now_;
    return;
  }
  if (requested_) {  // it failed or timed out
    peers_->Failed(sender_);
    sender_ = raft::NodeId();
    ++failures_;
  }
  SlotPull pull;
  pull.source = source.id;
  pull.move = move_;
  pull.destination = group_;
  pull.number = PullNumber(next_.number, next_.changes, next_.cursor);
  pull.changes = next_.changes;
  pull.cursor = next_.cursor;
  pull.least = next_.least;
  pull.ready = ready_;
  for (raft::NodeId node : ChooseSenders(source)) {
    requests->ask.push_back({node, pull});
  }
  requested_ = pull.number;
  request_at_ = now_ + options_.answer_ticks;
}

std::vector<raft::NodeId> SlotImporter::ChooseSenders(
    const kv::GroupInfo& source) {
  // Only the leader can fence, and the members know best which one that is.
  if (ready_) return sender_ ? std::vector{sender_} : source.members;
  if (next_.changes && peers_->leader()) {
    // A lagging follower would report the end of the changes too early.
    sender_ = peers_->leader();
  } else if (!sender_) {
    const std::vector<raft::NodeId> ranked =
        peers_->Rank(source.members, move_, now_);
    sender_ = ranked[failures_ % ranked.size()];
  }
  return {sender_};
}

// A checksum reads as much as the initial copy, so the two run side by side.
// While the copy yields to clients, the checksums start only near its end, and
// have fewer changes to follow.
void SlotImporter::RequestChecksums(const kv::GroupInfo& source,
                                    Requests* requests) {
  const uint64_t left = received_.left_bytes;
  const bool near_end = left <= received_.bytes / 4;
  if (!next_.changes && !checksums_.started() &&
      (left == 0 || (pace_->clients_busy() && !near_end))) {
    return;
  }
  std::vector<raft::NodeId> members = peers_->Rank(source.members, move_, now_);
  // Its pages would wait for the checksum, which the same thread computes.
  std::stable_partition(members.begin(), members.end(),
                        [&](raft::NodeId node) { return node != sender_; });
  const bool urgent =
      last_page_ && now_ - last_page_at_ >= options_.count_ticks;
  for (raft::NodeId node : checksums_.Due(
           members, received_.bytes + received_.left_bytes, urgent, now_)) {
    requests->count.emplace_back(
        node, ChecksumPull{source.id, move_, group_, ready_});
  }
}

// ---- responses ----

void SlotImporter::OnCount(raft::NodeId from, const ChecksumPush& push) {
  if (push.move == move_) checksums_.OnCount(from, push.count, now_);
}

void SlotImporter::OnRejection(raft::NodeId from) {
  // The leader knows of a new move before its followers do.
  constexpr size_t kImmediateRetries = 4;
  const bool at_once =
      ++rejections_ <= kImmediateRetries && !ready_ && from == sender_;
  request_at_ =
      std::min(request_at_, at_once ? now_ : now_ + options_.retry_ticks);
}

uint64_t SlotImporter::OnPush(raft::NodeId from, SlotPush push) {
  if (push.move != move_ || requested_ != push.number) return 0;
  if (!push.page || push.page->applied < next_.least) {
    OnRejection(from);
    return 0;
  }
  kv::SlotPage& page = *push.page;
  if (ready_ && !page.fenced) return 0;  // of an earlier request
  const uint64_t bytes = KeyAndValueBytes(page.records);
  CountPage(page, bytes);
  sender_ = from;
  requested_.reset();
  const bool last = page.done && page.fenced;
  const bool empty = page.records.empty() && page.changes == next_.changes &&
                     page.cursor == next_.cursor;
  // Without a backlog, changes may accumulate for a moment.
  request_at_ =
      empty || (caught_up_ && !ready_) ? now_ + options_.retry_ticks : 0;
  if (empty && !last) return 0;
  kv::ImportPage taken;
  taken.move = move_;
  taken.number = next_.number;
  taken.source = page.applied;
  taken.records = std::move(page.records);
  taken.changes = page.changes;
  taken.cursor = page.cursor;
  next_ = {next_.number + 1, page.changes, std::move(page.cursor),
           page.applied};
  if (last) {
    taken.cutover = true;
    taken.last_version = page.last_version;
    taken.handover = std::move(page.handover);
    last_page_ = std::move(taken);
    last_page_at_ = now_;
  } else {
    window_.push_back({std::move(taken), bytes, false, raft::Index()});
  }
  return bytes;
}

void SlotImporter::CountPage(const kv::SlotPage& page, uint64_t bytes) {
  received_.keys += page.records.size();
  received_.bytes += bytes;
  received_at_ = active_at_ = now_;
  rejections_ = 0;
  source_done_ = page.done;
  caught_up_ = page.done && window_.size() <= 1;
  if (next_.changes) {
    if (!caught_up_ && !ready_) catch_up_.Behind(page, bytes, now_);
    return;
  }
  pace_->Copied(bytes);
  skipping_ = bytes + page.records.size() * kv::kSlotRecordOverhead <
              options_.page_bytes / 4;
  uint64_t& left = received_.left_bytes;
  if (page.changes || page.left_bytes > 0) {
    left = page.left_bytes;
  } else if (left > 0) {  // only some pages carry an estimate
    left -= std::min(left - 1, bytes);
  }
}

// ---- proposals ----

std::optional<kv::ImportPage> SlotImporter::TakePage() {
  for (Page& page : window_) {
    if (!std::exchange(page.taken, true)) return std::move(page.page);
  }
  return std::nullopt;
}

void SlotImporter::Proposed(raft::Index at) {
  for (Page& page : window_) {
    if (page.taken && !page.at) page.at = at;
  }
}

std::optional<kv::SlotChange> SlotImporter::Decision() const {
  if (!last_page_ || (!window_.empty() && !window_.back().at)) {
    return std::nullopt;
  }
  if (const std::optional<kv::SlotSum> sum = checksums_.Confirmed()) {
    kv::ImportPage last = *last_page_;
    last.sum = *sum;
    return last;
  }
  if (now_ - last_page_at_ < options_.confirm_ticks) return std::nullopt;
  return kv::Abandon{move_, {}};
}

bool SlotImporter::Applied(raft::Index at, bool accepted) {
  bool rejected = false;
  while (!window_.empty() && window_.front().at && window_.front().at <= at) {
    rejected = rejected || !accepted || window_.front().at != at;
    window_.pop_front();
  }
  if (rejected) Rewind(options_.repeat_ticks);
  return rejected;
}

void SlotImporter::Rewind(uint64_t ticks) {
  std::erase_if(window_, [](const Page& page) { return !page.at; });
  last_page_.reset();
  requested_.reset();
  request_at_ = now_ + ticks;
  source_done_ = caught_up_ = false;
  rewinding_ = true;
}

// ---- progress ----

MoveProgress SlotImporter::progress() const {
  MoveProgress progress = received_;
  if (applied_keys_ > received_.keys) {
    progress.keys = applied_keys_;
    // Assumes that earlier leaders copied keys of the same size.
    if (received_.keys > 0) {
      progress.bytes =
          static_cast<uint64_t>(static_cast<double>(received_.bytes) *
                                applied_keys_ / received_.keys);
    }
  }
  progress.stalled_ms = (now_ - active_at_) * options_.tick_ms;
  progress.problem = Problem();
  return progress;
}

std::string SlotImporter::Problem() const {
  const uint64_t stalled = kStalledTimeouts * options_.answer_ticks;
  if (last_page_ && now_ - last_page_at_ > options_.answer_ticks &&
      !checksums_.Confirmed()) {
    return "the replicas of the source group have not agreed on a checksum";
  }
  if (full_ && !ready_) return "the destination disk is full";
  if (now_ - active_at_ > stalled) {
    if (!window_.empty() || last_page_) {
      return "the receiving group has not committed the last page";
    }
    if (ready_ && rejections_ == 0) {
      return "the source group waits for an open transaction, or is not "
             "responding";
    }
    return rejections_ > 0 ? "the source group has not started the move"
                           : "the source group is not responding";
  }
  if (paused_ && now_ - received_at_ > stalled) {
    return "limited by the setting move_bytes_per_second";
  }
  if (catch_up_.limit().bytes_per_second == 0) return "";
  return peers_->SlowsWriters(now_)
             ? "slowing down writes to these slots until the copy catches up"
             : "catching up with writes to these slots";
}

}  // namespace kv739::server
