#include "server/auth/security_monitor.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "kv/base/thread.h"
#include "server/base/clock.h"
#include "server/log/logging.h"

namespace kv739::server {
namespace {

constexpr std::chrono::seconds kReloadInterval(1);
constexpr absl::Duration kWarnAgain = absl::Hours(24);

}  // namespace

SecurityMonitor::SecurityMonitor(std::shared_ptr<const Access> access,
                                 std::shared_ptr<ReloadTrigger> reload)
    : access_(std::move(access)), reload_(std::move(reload)) {
  thread_ = StartThread([this] { Run(); });
}

SecurityMonitor::~SecurityMonitor() {
  stopping_.store(true);
  reload_->Request();
  thread_.join();
}

void SecurityMonitor::Run() {
  while (true) {
    LogFindings();
    const bool requested = reload_->Wait(kReloadInterval);
    if (stopping_.load()) return;
    Reload(requested);
  }
}

void SecurityMonitor::Reload(bool requested) {
  TlsContext* const tls = access_->tls().get();
  if (tls == nullptr) {
    if (requested)
      LogInfo(EventType::kSecurity, "nothing to reload: TLS is off");
    return;
  }
  if (requested) logged_.clear();
  const uint64_t generation = tls->generation();
  const std::string certificate = tls->texts().certificate;
  const bool accepted_all = tls->Refresh(/*force=*/requested).ok();
  if (tls->generation() == generation) {
    if (requested && accepted_all)
      LogInfo(EventType::kSecurity, "the TLS files are unchanged");
  } else if (tls->texts().certificate != certificate) {
    LogInfo(EventType::kSecurity, "a new certificate is in use; ",
            tls->status().expiry);
  } else {
    LogInfo(EventType::kSecurity, "new CAs or revocation lists are in use");
  }
}

void SecurityMonitor::LogFindings() {
  if (MonotonicTime() - logged_all_at_ >= kWarnAgain) {
    logged_all_at_ = MonotonicTime();
    logged_.clear();
  }
  const Report report = Read();
  std::vector<std::string> findings = report.problems;
  findings.insert(findings.end(), report.notices.begin(), report.notices.end());
  for (const std::string& line : findings) {
    if (std::count(logged_.begin(), logged_.end(), line) == 0)
      LogWarn(EventType::kSecurity, line);
  }
  logged_ = std::move(findings);
}

SecurityMonitor::Report SecurityMonitor::Read() const {
  Report report;
  if (reachable_.load() && access_->mode() != TlsMode::kRequire) {
    report.notices.push_back(
        "this server accepts connections without TLS: anyone who can reach it "
        "over the network can read and write data and intercept traffic");
  }
  if (access_->tls() == nullptr) return report;
  const TlsStatus tls = access_->tls()->status();
  report.expires_unix = tls.expires_unix;
  if (!tls.validity.ok()) {
    report.problems.push_back(absl::StrCat(
        tls.validity.message(), "; clients and other servers reject it"));
  } else if (absl::FromUnixSeconds(tls.expires_unix) - absl::Now() <
             kWarnBeforeExpiry) {
    report.notices.push_back(absl::StrCat(tls.expiry, ": renew it"));
  }
  for (const absl::Status& why : tls.rejected) {
    report.notices.push_back(
        absl::StrCat("cannot reload a TLS file (", why.message(),
                     "); still using its previous contents"));
  }
  report.notices.insert(report.notices.end(), tls.warnings.begin(),
                        tls.warnings.end());
  return report;
}

}  // namespace kv739::server
