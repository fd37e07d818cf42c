// Transactions and watches of kv739 and etcd, in turn, on this host. Every
// measurement has a new cluster of five servers. Prints a Markdown table; see
// docs/operating/performance.md.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "tests/benchmark/model/measurements.h"
#include "tests/benchmark/model/store.h"
#include "tests/fault/model/calls.h"
#include "tests/support/process/paths.h"
#include "tests/support/process/printed.h"

namespace kv739::test {
namespace {

using Measure = absl::StatusOr<double> (*)(Store&, const Load&);

constexpr int kEtcd = 0;  // in place of kv739's number of groups

struct Side {
  Measure measure = nullptr;
  int groups = kEtcd;
};

struct Row {
  const char* name;
  const char* title;
  Side ours;
  Side reference;  // none without `measure`
};

constexpr Row kRows[] = {
    {"txn",
     "transactions/s, one group",
     {TransactionRate, 1},
     {TransactionRate, kEtcd}},
    {"txn-across",
     "transactions/s, two groups",
     {TransactionRate, 2},
     {TransactionRate, kEtcd}},
    {"events", "events/s to all watchers", {EventRate, 1}, {EventRate, kEtcd}},
    {"delay", "put to event, p99 in ms", {EventDelay, 1}, {EventDelay, kEtcd}},
    {"watched-put", "puts/s under a watch", {WatchedPutRate, 1}, {PutRate, 1}},
    {"expiry", "expiry delay, p99 in ms", {ExpiryDelay, 1}, {}},
};

struct BenchOptions {
  Load load;
  int rounds = 3;
  std::vector<std::string> rows;
  std::string etcd = ToolPath("etcd");
};

// One of each for every round.
struct Figures {
  std::vector<double> ours;
  std::vector<double> references;
};

const char* ReferenceName(const Row& row) {
  return row.reference.groups == kEtcd ? "etcd" : "no watch";
}

absl::Status RunSide(const BenchOptions& options, const Side& side,
                     std::vector<double>* figures) {
  const auto store =
      side.groups == kEtcd ? StartEtcd(options.etcd) : StartKv739(side.groups);
  if (!store.ok()) return store.status();
  const auto figure = side.measure(**store, options.load);
  if (figure.ok()) figures->push_back(*figure);
  return figure.status();
}

absl::Status RunRow(const BenchOptions& options, const Row& row,
                    Figures* figures) {
  KV739_RETURN_IF_FAILED(RunSide(options, row.ours, &figures->ours));
  std::string line =
      absl::StrFormat("round %d, %-12s kv739 %.1f", figures->ours.size(),
                      row.name, figures->ours.back());
  if (row.reference.measure != nullptr) {
    KV739_RETURN_IF_FAILED(
        RunSide(options, row.reference, &figures->references));
    absl::StrAppendFormat(&line, ", %s %.1f", ReferenceName(row),
                          figures->references.back());
  }
  std::fprintf(stderr, "%s\n", line.c_str());
  return absl::OkStatus();
}

double Median(std::vector<double> values) {
  std::sort(values.begin(), values.end());
  return (values[(values.size() - 1) / 2] + values[values.size() / 2]) / 2;
}

void PrintRow(const Row& row, const Figures& figures) {
  std::printf("| %s | %.1f |", row.title, Median(figures.ours));
  if (figures.references.empty()) {
    std::printf(" | |\n");
    return;
  }
  std::vector<double> ratios = figures.ours;
  for (size_t i = 0; i < ratios.size(); ++i) ratios[i] /= figures.references[i];
  std::printf(" %s: %.1f | %.2f (%.2f–%.2f) |\n", ReferenceName(row),
              Median(figures.references), Median(ratios),
              *std::min_element(ratios.begin(), ratios.end()),
              *std::max_element(ratios.begin(), ratios.end()));
}

int RunRounds(const BenchOptions& options) {
  std::map<const Row*, Figures> figures;
  for (const Row& row : kRows) {
    if (std::count(options.rows.begin(), options.rows.end(), row.name) > 0) {
      figures.try_emplace(&row);
    }
  }
  for (int round = 0; round < options.rounds; ++round) {
    for (auto& [row, so_far] : figures) {
      const absl::Status status = RunRow(options, *row, &so_far);
      if (status.ok()) continue;
      std::fprintf(stderr, "%s: %s\n", row->name,
                   std::string(status.message()).c_str());
      return 1;
    }
  }
  std::printf(
      "| workload | kv739 | compared with | ratio |\n|---|---|---|---|\n");
  for (const auto& [row, all] : figures) PrintRow(*row, all);
  return ExitPrinted(0);
}

int BenchMain(int argc, char** argv) {
  BenchOptions options;
  for (const Row& row : kRows) options.rows.emplace_back(row.name);
  CLI::App app("Transactions and watches of kv739 and etcd", "model_bench");
  app.option_defaults()->always_capture_default();
  const auto add_positive = [&app](const char* name, auto& number,
                                   const char* help) {
    app.add_option(name, number, help)->check(CLI::PositiveNumber);
  };
  add_positive("--rounds", options.rounds, "The table shows their median");
  add_positive("--seconds", options.load.seconds, "Of each measurement");
  add_positive("--warmup", options.load.warmup, "Seconds before that");
  add_positive("--in-flight", options.load.in_flight, "Concurrent writes");
  add_positive("--watchers", options.load.watchers, "Of the row events");
  add_positive("--value-size", options.load.value_bytes, "In bytes");
  app.add_option("--rows", options.rows, "Rows to measure")
      ->delimiter(',')
      ->check(CLI::IsMember(std::vector(options.rows)));
  app.add_option("--etcd", options.etcd,
                 "Default: that of `./run install compare`");
  CLI11_PARSE(app, argc, argv);
  return RunRounds(options);
}

}  // namespace
}  // namespace kv739::test

int main(int argc, char** argv) { return kv739::test::BenchMain(argc, argv); }
