// The results, pages and events of lib739kv.h. The kv739 command reads them
// directly, and programs through results.cc.
#ifndef KV739_CLIENT_API_RESULTS_H_
#define KV739_CLIENT_API_RESULTS_H_

#include <memory>
#include <string>
#include <vector>

#include "client/lib739kv.h"
#include "kv/request/request.h"
#include "kv/watch/watcher.h"

struct kv739_result : kv739::kv::StepResult {
  std::shared_ptr<const std::string> server;
  std::vector<kv739_result> steps;  // of a transaction
};

struct kv739_scan_result {
  std::shared_ptr<kv739::kv::ScanPage> page;
};

struct kv739_event : kv739::kv::WatchEvent {};

#endif  // KV739_CLIENT_API_RESULTS_H_
