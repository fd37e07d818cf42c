// Serves the watch requests whose events are no longer in memory.
#ifndef KV739_SERVER_REPLICA_FEED_STORED_FEED_READER_H_
#define KV739_SERVER_REPLICA_FEED_STORED_FEED_READER_H_

#include <cstdint>
#include <map>
#include <memory>

#include "server/replica/feed/watch_subscriber.h"

namespace kv739::server {

class StoredFeedReader {
 public:
  // Requests that can use the read of another one go to `runnable`, and `task`
  // is woken.
  StoredFeedReader(TaskContext context, WatchResponder* responder,
                   WatchSubscriber* subscriber, WatchQueue* runnable,
                   ReplicaTask* task)
      : context_(context),
        responder_(*responder),
        subscriber_(*subscriber),
        runnable_(*runnable),
        task_(*task) {}

  void Add(WatchPointer request);
  void EndOverdue(uint64_t now);
  void RejectAll();

 private:
  void StartReads();
  void ShareRead(const std::shared_ptr<const kv::ExaminedEvents>& examined,
                 kv::Version after, kv::Version until);
  void OnRead(uint64_t id, const absl::Status& status,
              const kv::FeedPage& page);

  TaskContext context_;
  WatchResponder& responder_;
  WatchSubscriber& subscriber_;
  WatchQueue& runnable_;
  ReplicaTask& task_;
  WatchQueue waiting_;
  std::map<uint64_t, WatchPointer> reading_;
  uint64_t reads_started_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_FEED_STORED_FEED_READER_H_
