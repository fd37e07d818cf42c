#include "client/command/transfer/redis/redis_source.h"

#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/command/transfer/redis/connection.h"
#include "client/command/transfer/redis/server_scan.h"
#include "client/command/transfer/redis/topology.h"

namespace kv739::command::transfer::redis {
namespace {

class RedisSource final : public Source {
 public:
  RedisSource(Endpoint endpoint, ScanOptions options)
      : endpoint_(std::move(endpoint)), options_(std::move(options)) {
    status_ = FindServers();
  }

  bool Next(Record* record) override {
    while (status_.ok() && server_ < servers_.size()) {
      const absl::StatusOr<bool> found = NextOfServer(record);
      if (found.value_or(false)) return true;
      if (!found.ok()) {
        status_ =
            absl::Status(found.status().code(),
                         ServerName() + std::string(found.status().message()));
      }
      scan_.reset();
      connection_ = nullptr;
      ++server_;
    }
    return false;
  }
  absl::Status status() const override { return status_; }
  const std::vector<std::string>& notes() const override { return notes_; }

 private:
  bool in_cluster() const { return !topology_.primaries.empty(); }
  // The beginning of a message about the current server.
  std::string ServerName() const {
    if (!in_cluster()) return "";
    return absl::StrCat("primary ", servers_[server_].ToString(), ": ");
  }
  absl::Status Connect(const kv::Address& address);
  absl::Status FindServers();
  absl::Status BeginScan();
  absl::StatusOr<bool> NextOfServer(Record* record);

  const Endpoint endpoint_;
  const ScanOptions options_;
  absl::Status status_;
  std::vector<std::string> notes_;
  Topology topology_;
  std::vector<kv::Address> servers_;
  size_t server_ = 0;  // is being scanned
  std::unique_ptr<Connection> connection_;
  std::optional<ServerScan> scan_;
};

absl::Status RedisSource::Connect(const kv::Address& address) {
  Endpoint endpoint = endpoint_;
  endpoint.address = address;
  auto connection = Connection::Open(endpoint);
  if (!connection.ok()) return connection.status();
  connection_ = *std::move(connection);
  return absl::OkStatus();
}

absl::Status RedisSource::FindServers() {
  if (absl::Status status = Connect(endpoint_.address); !status.ok()) {
    return status;
  }
  auto topology = ReadTopology(connection_.get(), endpoint_.address.host);
  if (!topology.ok()) return topology.status();
  topology_ = *std::move(topology);
  servers_ = in_cluster() ? topology_.primaries
                          : std::vector<kv::Address>{endpoint_.address};
  if (in_cluster()) {
    notes_.push_back(
        absl::StrCat("reading a Redis Cluster with ", servers_.size(),
                     servers_.size() == 1 ? " primary" : " primaries"));
  }
  return absl::OkStatus();
}

absl::Status RedisSource::BeginScan() {
  if (in_cluster()) {
    absl::Status status = Connect(servers_[server_]);
    if (!status.ok()) return status;
  }
  const auto notes = CheckMissedKeys(connection_.get(), endpoint_);
  if (!notes.ok()) return notes.status();
  for (const std::string& note : *notes) notes_.push_back(ServerName() + note);
  scan_.emplace(connection_.get(), options_);
  return absl::OkStatus();
}

absl::StatusOr<bool> RedisSource::NextOfServer(Record* record) {
  if (!scan_) {
    if (absl::Status status = BeginScan(); !status.ok()) return status;
  }
  absl::StatusOr<bool> found = scan_->Next(record);
  if (!found.ok() || *found || !in_cluster()) return found;
  const absl::Status status = CheckNoSlotMoved(connection_.get(), topology_);
  if (!status.ok()) return status;
  return false;
}

}  // namespace

std::unique_ptr<Source> NewSource(const Endpoint& endpoint,
                                  const ScanOptions& options) {
  return std::make_unique<RedisSource>(endpoint, options);
}

}  // namespace kv739::command::transfer::redis
