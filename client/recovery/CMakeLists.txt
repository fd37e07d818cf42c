# Recovery from a lost majority. The library takes clock and network as inputs, so the
# simulator runs it too.
file(GLOB sources CONFIGURE_DEPENDS *.cc)
if(sources)
  kv739_library(kv739_recovery ${sources})
  kv739_unity(kv739_recovery)
  kv739_seldom(kv739_recovery ONCE)
  target_link_libraries(kv739_recovery PUBLIC kv739_common absl::function_ref)
endif()
