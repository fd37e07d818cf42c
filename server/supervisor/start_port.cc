// The StartPort of supervisor.h.
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/cluster/supervisor_protocol.h"
#include "kv739/v1/admin.grpc.pb.h"
#include "server/auth/access_setup.h"
#include "server/auth/audit_log.h"
#include "server/auth/security_monitor.h"
#include "server/base/clock.h"
#include "server/base/durable_file.h"
#include "server/join/data_directory.h"
#include "server/join/encryption.h"
#include "server/join/inquiries.h"
#include "server/join/node_questions.h"
#include "server/join/waiting_server.h"
#include "server/membership/map_file.h"
#include "server/os/address_watch.h"
#include "server/os/bind_address.h"
#include "server/os/local_address.h"
#include "server/rpc/admin_service.h"
#include "server/rpc/grpc_status.h"
#include "server/supervisor/supervisor.h"

namespace kv739::server {
namespace {

using SharedMap = std::shared_ptr<const kv::ClusterMap>;

SharedMap SavedMap(const Settings& settings, const std::string& data) {
  return ReadMapFile(DataDirectory::MapPath(data),
                     ReadKeyring(settings, data).value_or(kv::Keyring()))
      .value_or(nullptr);
}

// The saved cluster map's servers, and then those of the cluster file.
std::vector<kv::Address> KnownServers(const Configuration& found,
                                      const std::string& data) {
  std::vector<kv::Address> servers;
  if (const SharedMap map = SavedMap(found.settings, data)) {
    for (const kv::NodeInfo& node : map->nodes) servers.push_back(node.address);
  }
  for (const kv::ServerLine& line : found.cluster->servers) {
    servers.push_back(line.address);
  }
  return servers;
}

class GrpcStartPort : public StartPort, private v1::Admin::Service {
 public:
  GrpcStartPort(kv::Address server, std::string data, std::string socket,
                ReadConfiguration read)
      : server_(std::move(server)),
        data_(std::move(data)),
        socket_(std::move(socket)),
        read_(std::move(read)),
        log_(absl::StrCat(data_, "/", AuditLog::kFileName)) {}

  absl::Status Listen() {
    const absl::StatusOr<Configuration> found = read_();
    if (!found.ok()) return found.status();
    const Settings& settings = found->settings;
    tls_mode_ = settings.tls_mode;
    Learn(SavedMap(settings, data_));
    auto access = MakeAccess(tls_mode_,
                             {settings.tls_ca, settings.tls_certificate,
                              settings.tls_key, settings.tls_revoked},
                             /*kernel_tls=*/false,
                             [this] { return NewestKnown(); }, {server_.host});
    if (!access.ok()) return access.status();
    (*access)->SetLog(&log_);
    access_ = *std::move(access);
    const absl::StatusOr<std::string> address = ListenAddress(*found);
    if (!address.ok()) return address.status();
    opened_with_ = ChoicesOf(settings, *address);
    if (address->empty()) return absl::OkStatus();
    auto listener = StartWaitingServer(*address, {}, 0, access_, this);
    if (!listener.ok()) return listener.status();
    listener_ = *std::move(listener);
    watch_.emplace(*address, listener_->Addresses());
    monitor_.emplace(access_, std::make_shared<ReloadTrigger>());
    return absl::OkStatus();
  }

  bool IsCurrent() const override {
    const absl::StatusOr<Configuration> found = read_();
    if (!found.ok()) return false;
    const absl::StatusOr<std::string> address = ListenAddress(*found);
    return address.ok() && ChoicesOf(found->settings, *address) == opened_with_;
  }

  bool LacksAddress() override {
    return watch_ && !watch_->Look(MonotonicTime()).gained.empty();
  }

 private:
  static std::vector<std::string> ChoicesOf(const Settings& settings,
                                            const std::string& address) {
    return {address,          settings.tls_mode,
            settings.tls_ca,  settings.tls_certificate,
            settings.tls_key, settings.tls_revoked};
  }

  // Empty if the port is a server's, which is no start port.
  absl::StatusOr<std::string> ListenAddress(const Configuration& found) const {
    const std::vector<kv::Address> known = KnownServers(found, data_);
    const uint16_t port = kv::StartPortOf(server_).port;
    for (const kv::Address& s : known) {
      if (s.port == port && IsLocalHost(s.host)) return "";
    }
    const auto bind = ChooseBindAddress(found.settings.bind, server_, known);
    if (!bind.ok()) return bind.status();
    return absl::StrCat(bind->substr(0, bind->rfind(':')), ":", port);
  }

  grpc::Status StartServer(grpc::ServerContext* context,
                           const v1::StartServerRequest* request,
                           v1::StartServerResponse* response) override {
    Callers callers(access_);
    auto asked = ToSupervisorRequest(*request);
    if (absl::Status may = Permitted(*context, &callers); !may.ok()) {
      asked = may;
    }
    const auto process =
        asked.ok() ? kv::AskSupervisorAt(socket_, *asked) : asked.status();
    // A new server may not have created the audit log's directory yet.
    if (process.ok() && request->is_new()) MakeDirectories(data_).IgnoreError();
    access_->Note(callers.Of(*context).value_or(nullptr),
                  callers.From(*context), "Admin.StartServer",
                  request->ShortDebugString(), process.status());
    if (!process.ok()) return ToGrpcStatus(process.status());
    response->set_pid(process->pid);
    response->set_ended(process->how);
    return grpc::Status::OK;
  }

  absl::Status Permitted(const grpc::ServerContext& context, Callers* callers) {
    const absl::StatusOr<Configuration> found = read_();
    if (!found.ok() || found->settings.tls_mode != tls_mode_) {
      return absl::PermissionDeniedError(
          "the cluster file or the settings of its host are invalid, or "
          "tls.mode has changed; restart kv739d there, and read its log");
    }
    const auto& metadata = context.client_metadata();
    if (access_->tls() != nullptr) {
      // A certificate must start the first server, before its call times out.
      const bool has_token = metadata.contains("authorization");
      const SharedMap running =
          RunningMap(*found, (has_token ? 4 : 2) * kInquireTimeout);
      if (running == nullptr && has_token) {
        return absl::PermissionDeniedError(
            "a token cannot be checked while no server of the cluster runs; "
            "start the first server with cluster.pem or an admin certificate, "
            "or restart kv739d on its host");
      }
      Learn(SavedMap(found->settings, data_));
      Learn(running);
      access_->tls()->AddRevocations(NewestKnown()->revocations);
    }
    absl::Status may = callers->Check(context, CallerMust::kBeOperator);
    const auto wanted = metadata.find(kClusterMetadata);
    const auto own = DataDirectory::ReadIdentity(data_);
    if (may.ok() && wanted != metadata.end() && own.ok() &&
        !wanted->second.starts_with(FormatId(own->cluster_id))) {
      return absl::PermissionDeniedError(absl::StrCat(
          "its data belongs to another cluster, ", FormatId(own->cluster_id)));
    }
    return may;
  }

  // The saved map may have a token that was removed later, or lack a
  // revocation. Null if no server responds in time.
  SharedMap RunningMap(const Configuration& found,
                       absl::Duration patience) const {
    const absl::Time end = MonotonicTime() + patience;
    const auto own = DataDirectory::ReadIdentity(data_);
    const auto inquire = OverTheNetwork(nullptr, Credentials(access_)).inquire;
    for (const kv::Address& other : KnownServers(found, data_)) {
      if (MonotonicTime() >= end) break;
      const auto reply = inquire(other, server_, kInquireTimeout);
      if (reply.ok() && !reply->is_new &&
          (!own.ok() || own->cluster_id == reply->map->cluster_id)) {
        return reply->map;
      }
    }
    return nullptr;
  }

  void Learn(SharedMap map) {
    const std::lock_guard lock(mutex_);
    if (map != nullptr && map->epoch > map_->epoch) map_ = std::move(map);
  }

  SharedMap NewestKnown() const {
    const std::lock_guard lock(mutex_);
    return map_;
  }

  const kv::Address server_;
  const std::string data_;
  const std::string socket_;
  const ReadConfiguration read_;
  std::string tls_mode_;
  std::vector<std::string> opened_with_;  // see ChoicesOf()
  mutable std::mutex mutex_;              // guards map_
  SharedMap map_ = std::make_shared<const kv::ClusterMap>();
  AuditLog log_;
  std::shared_ptr<const Access> access_;
  std::optional<SecurityMonitor> monitor_;  // reloads the TLS files
  std::optional<AddressWatch> watch_;
  std::unique_ptr<Presence> listener_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<StartPort>> StartPort::Open(
    const SupervisedServer& server, const std::string& socket,
    ReadConfiguration read) {
  auto address = kv::Address::Parse(server.address);
  if (!address.ok()) return address.status();
  auto port = std::make_unique<GrpcStartPort>(*std::move(address), server.data,
                                              socket, std::move(read));
  if (absl::Status status = port->Listen(); !status.ok()) return status;
  return port;
}

}  // namespace kv739::server
