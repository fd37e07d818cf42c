#include "server/metrics/metrics.h"

#include <prometheus/counter.h>
#include <prometheus/registry.h>
#include <prometheus/summary.h>
#include <prometheus/text_serializer.h>

#include <map>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/clock.h"
#include "server/http/error.h"
#include "server/http/gzip.h"
#include "server/http/server.h"
#include "server/log/logging.h"
#include "server/os/listen_address.h"

namespace kv739::server {
namespace {

// What scraping itself costs.
class ScrapeStats {
 public:
  void Count(size_t bytes, absl::Duration time) {
    bytes_.Increment(static_cast<double>(bytes));
    scrapes_.Increment();
    latencies_.Observe(absl::ToDoubleMicroseconds(time));
  }
  std::vector<prometheus::MetricFamily> Collect() const {
    return registry_.Collect();
  }

 private:
  prometheus::Registry registry_;
  prometheus::Counter& bytes_ =
      prometheus::BuildCounter()
          .Name("exposer_transferred_bytes_total")
          .Help("Transferred bytes to metrics services")
          .Register(registry_)
          .Add({});
  prometheus::Counter& scrapes_ =
      prometheus::BuildCounter()
          .Name("exposer_scrapes_total")
          .Help("Number of times metrics were scraped")
          .Register(registry_)
          .Add({});
  prometheus::Summary& latencies_ =
      prometheus::BuildSummary()
          .Name("exposer_request_latencies")
          .Help("Latencies of serving scrape requests, in microseconds")
          .Register(registry_)
          .Add({}, prometheus::Summary::Quantiles{
                       {0.5, 0.05}, {0.9, 0.01}, {0.99, 0.001}});
};

// Answers scrapes, on the thread of the HTTP server. All that wait at the
// moment wait for one question to the host and get one text.
class Scraper : public std::enable_shared_from_this<Scraper> {
 public:
  Scraper(const MetricsOptions& options, MetricsParts parts,
          std::shared_ptr<http::Worker> worker)
      : options_(options),
        parts_(std::move(parts)),
        worker_(std::move(worker)) {}

  void Scrape(const http::Request& request, http::Reply reply) {
    const absl::Status known = options_.access->CheckKnown(request.caller);
    if (!known.ok()) {
      options_.access->Note(request.caller, request.client, "GET /metrics", "",
                            known);
      return reply(http::Error(
          absl::IsUnauthenticated(known) ? 401 : 403, "denied", known.message(),
          "configure Prometheus with its own client certificate"));
    }
    const uint64_t id = ++last_scrape_;
    waiting_[id] = {std::move(reply), request.accepts_gzip, MonotonicTime()};
    worker_->After(options_.host_timeout, [weak = weak_from_this(), id] {
      if (const auto self = weak.lock()) self->OnTimeout(id);
    });
    if (asked_) return;
    asked_ = true;
    // The answer comes from a thread that serves requests: it is only handed
    // over there.
    parts_.host([weak = weak_from_this(), worker = worker_](HostStats stats) {
      worker->Post([weak, stats = std::move(stats)]() mutable {
        if (const auto self = weak.lock()) self->OnHost(std::move(stats));
      });
    });
  }

 private:
  struct Waiting {
    http::Reply reply;
    bool gzip = false;
    absl::Time since;
  };

  // The question stays open, and who comes next waits for its answer too.
  void OnTimeout(uint64_t id) {
    const auto found = waiting_.find(id);
    if (found == waiting_.end()) return;
    ++timeouts_;
    std::map<uint64_t, Waiting> late;
    late.insert(waiting_.extract(found));
    Answer(std::move(late), std::nullopt);
  }
  void OnHost(HostStats stats) {
    asked_ = false;
    Answer(std::exchange(waiting_, {}), std::move(stats));
  }

  void Answer(std::map<uint64_t, Waiting>&& scrapes,
              std::optional<HostStats> host) {
    if (scrapes.empty()) return;
    const std::string text = Text(std::move(host));
    std::string zipped;
    for (auto& [id, scrape] : scrapes) {
      if (scrape.gzip && zipped.empty()) zipped = http::Gzip(text);
      http::Response response;
      const bool zip = scrape.gzip && !zipped.empty();
      response.body = zip ? zipped : text;
      if (zip) response.content_encoding = "gzip";
      stats_.Count(response.body.size(), MonotonicTime() - scrape.since);
      scrape.reply(std::move(response));
    }
  }

  std::string Text(std::optional<HostStats> host) const {
    MetricsSource source;
    source.host = std::move(host);
    source.host_timeouts = timeouts_;
    if (parts_.wal) source.wal = parts_.wal();
    if (parts_.peers) source.peers = parts_.peers();
    if (parts_.restore) source.restore = parts_.restore();
    if (parts_.namespaces) source.namespaces = parts_.namespaces();
    source.now_unix_ms = Clock::Real()->WallMillis();
    if (parts_.refused_clients) {
      source.refused_clients = parts_.refused_clients();
    }
    source.requests = parts_.requests.get();
    source.redis = parts_.redis.get();
    source.log_lines_dropped = LogLinesDropped();
    if (parts_.syncs != nullptr) source.syncs = parts_.syncs->Read();
    if (auto process = ReadProcessStats(); process.ok()) {
      source.process = *process;
    }
    if (parts_.condition) source.condition = parts_.condition();
    if (source.syncs) {
      source.condition.sync_nanos = source.syncs->oldest_nanos;
      source.condition.sync_failures = source.syncs->failures;
    }
    source.healthy = source.host && !source.host->stopping &&
                     source.condition.Works(options_.max_sync);
    source.ready =
        parts_.server && WhyNotReady(parts_.server(), source.host).empty();
    std::vector<prometheus::MetricFamily> families = stats_.Collect();
    for (auto& family : MakeMetricFamilies(source, parts_.address_of)) {
      families.push_back(std::move(family));
    }
    return prometheus::TextSerializer().Serialize(families);
  }

  const MetricsOptions options_;
  const MetricsParts parts_;
  const std::shared_ptr<http::Worker> worker_;
  std::map<uint64_t, Waiting> waiting_;
  uint64_t last_scrape_ = 0;
  bool asked_ = false;  // the host, and it has not answered
  uint64_t timeouts_ = 0;
  ScrapeStats stats_;
};

absl::Status Listen(const MetricsOptions& options, http::Server* server) {
  absl::Status status =
      server->Start(HostToListenOn(options.host, options.server), options.port);
  if (status.ok()) return status;
  return {
      status.code(),
      absl::StrCat("cannot serve metrics on ", options.host, " port ",
                   options.port, ": ", status.message(),
                   "; choose another port with metrics= in the cluster file")};
}

class HttpMetrics : public MetricsServer {
 public:
  HttpMetrics(const MetricsOptions& options, MetricsParts parts)
      : server_(options.limits, options.access) {
    if (parts.more_routes) parts.more_routes(&server_);
    scraper_ =
        std::make_shared<Scraper>(options, std::move(parts), server_.worker());
    server_.Route(
        "GET", "/metrics",
        [scraper = scraper_](const http::Request& request, http::Reply reply) {
          scraper->Scrape(request, std::move(reply));
        });
  }

  absl::Status Start(const MetricsOptions& options) {
    return Listen(options, &server_);
  }

  uint16_t port() const override { return server_.port(); }

  http::Handler handler() const override {
    return [scraper = scraper_, worker = server_.worker()](
               http::Request request, http::Reply reply) {
      worker->Post([scraper, request = std::move(request),
                    reply = std::move(reply)]() mutable {
        scraper->Scrape(request, std::move(reply));
      });
    };
  }

 private:
  std::shared_ptr<Scraper> scraper_;
  http::Server server_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<MetricsServer>> MetricsServer::Start(
    const MetricsOptions& options, MetricsParts parts) {
  auto server = std::make_unique<HttpMetrics>(options, std::move(parts));
  absl::Status status = server->Start(options);
  if (!status.ok()) return status;
  return server;
}

absl::Status MetricsServer::CheckPort(const MetricsOptions& options) {
  http::Server server{http::Limits()};
  return Listen(options, &server);
}

}  // namespace kv739::server
