// Writes many records to a cluster, in batches and with many in flight. Records
// of one key take effect in the order in which they were added. lib739kv
// retries each write until its timeout, and so does this class for as long as
// others succeed. After the first one that fails, nothing more is sent. Memory
// is bounded: Add() blocks while the window is full.
//
// Threads: one calls the methods; lib739kv's thread completes the writes.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_BULK_WRITER_H_
#define KV739_CLIENT_COMMAND_TRANSFER_BULK_WRITER_H_

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <random>
#include <string>
#include <vector>

#include "client/command/transfer/record.h"
#include "client/lib739kv.h"
#include "kv/request/batch_run.h"

namespace kv739::command::transfer {

struct WriteOptions {
  bool if_absent = false;  // keys that exist keep their values
  uint64_t rate = 0;       // records a second; 0: unlimited
  int timeout_ms = 0;      // of each write
};

struct WriteCounts {
  uint64_t written = 0;   // acknowledged by the cluster
  uint64_t existing = 0;  // not written because of `if_absent`
  uint64_t failed = 0;    // without effect
  uint64_t unknown = 0;   // may take effect
};

// The first write that failed or whose outcome is unknown.
struct WriteFailure {
  int code = KV739_OK;
  std::string place;  // Record::Place()
  std::string message;
};

class BulkWriter {
 public:
  BulkWriter(kv739_client* client, const WriteOptions& options);
  ~BulkWriter();  // waits for the writes in flight
  BulkWriter(const BulkWriter&) = delete;
  BulkWriter& operator=(const BulkWriter&) = delete;

  // False if a write has failed.
  bool Add(Record record);
  // Sends what was added and waits for it. The code is KV739_OK if all is done.
  WriteFailure Finish();
  WriteCounts counts() const;

 private:
  using Clock = std::chrono::steady_clock;

  struct Write {
    BulkWriter* writer = nullptr;
    size_t number = 0;  // in `run_`
    Record record;
  };

  // Gives a collection without pages its root as the value.
  bool EncodeSmall(Record* record);
  // Waits for each commit. Nothing else is in flight.
  bool WriteElements(const Record& record);
  bool SendBatch();
  // The writes to send now. `mutex_` is held.
  std::vector<Write*> TakeReady();
  void Send(Write* write);
  void Complete(Write* write, int code);
  void End(Write* write, int code);  // `mutex_` is held
  bool failed() const { return failure_.code != KV739_OK; }

  kv739_client* const client_;
  const WriteOptions options_;
  const size_t batch_size_;

  // Of the calling thread.
  std::vector<Record> batch_;
  size_t batch_bytes_ = 0;
  bool skips_collection_ = false;   // the rest of the current one
  uint64_t collection_random_ = 0;  // of all its parts
  std::mt19937_64 random_{(uint64_t{std::random_device()()} << 32) |
                          std::random_device()()};
  Clock::time_point next_batch_ = Clock::now();  // as the rate allows

  // std::mutex: Debian's abseil is not built for the thread sanitizer.
  mutable std::mutex mutex_;  // guards the rest
  std::condition_variable changed_;
  kv::BatchRun run_{{.in_flight = {0, SIZE_MAX, 0}}};  // the window bounds it
  std::deque<Write> writes_;  // by number; they never move
  size_t open_bytes_ = 0;
  size_t sent_ = 0;  // and not complete
  // Those that had no effect for lack of time. They are sent again for as long
  // as other writes succeed.
  std::deque<Write*> deferred_;
  bool progressed_ = false;  // since nothing was in flight
  WriteCounts counts_;
  WriteFailure failure_;
};

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_BULK_WRITER_H_
