#include "server/log/standard_streams.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <ext/stdio_sync_filebuf.h>
#include <iostream>

namespace kv739::server {
namespace {

void (*print_line)(absl::string_view) = nullptr;
void (*before_the_end)() = nullptr;

// A function of fopencookie(3): takes all, or the stream would have an error.
ssize_t TakePrinted(void*, const char* data, size_t size) {
  absl::string_view text(data, size);
  while (!text.empty()) {
    const size_t end = text.find('\n');
    const absl::string_view line = text.substr(0, end);
    if (!line.empty()) print_line(line);
    text.remove_prefix(end == text.npos ? text.size() : end + 1);
  }
  return static_cast<ssize_t>(size);
}

// The handler is gone when this is called (SA_RESETHAND), so the signal that is
// raised, and blocked until this returns, ends the process where it stands.
void OnFatalSignal(int signal) {
  before_the_end();
  ::raise(signal);
}

}  // namespace

bool FillStandardStreams() {
  for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; ++fd) {
    if (::fcntl(fd, F_GETFD) >= 0 || errno != EBADF) continue;
    // What is printed on a closed standard output is lost, and that shows.
    const int flags = fd == STDOUT_FILENO ? O_RDONLY : O_RDWR;
    // The lowest free number is this one.
    if (::open("/dev/null", flags) != fd) return false;
  }
  return true;
}

void CatchStandardError(void (*line)(absl::string_view)) {
  print_line = line;
  cookie_io_functions_t functions = {};
  functions.write = TakePrinted;
  FILE* const stream = ::fopencookie(nullptr, "w", functions);
  if (stream == nullptr) return;
  // Whole lines, however many pieces they are printed in.
  std::setvbuf(stream, nullptr, _IOLBF, BUFSIZ);
  stderr = stream;  // glibc lets programs do that
  std::cerr.rdbuf(new __gnu_cxx::stdio_sync_filebuf<char>(stream));
  std::cerr.unsetf(std::ios::unitbuf);
}

void BeforeFatalSignals(void (*last)()) {
  before_the_end = last;
  for (const int signal : {SIGABRT, SIGSEGV, SIGBUS, SIGILL, SIGFPE}) {
    struct sigaction action = {};
    if (::sigaction(signal, nullptr, &action) != 0 ||
        action.sa_handler != SIG_DFL) {
      continue;
    }
    action.sa_handler = OnFatalSignal;
    action.sa_flags = static_cast<int>(SA_RESETHAND);
    ::sigaction(signal, &action, nullptr);
  }
}

}  // namespace kv739::server
