cmake_minimum_required(VERSION 4.4)
project(kv739 VERSION 0.8.0 LANGUAGES C CXX)
set(KV739_PRERELEASE "dev")  # "dev" between releases

# Who takes this project into another one (FetchContent) wants the library.
if(PROJECT_IS_TOP_LEVEL)
  set(part OFF)
else()
  set(part ON)
endif()
option(KV739_CLIENT_ONLY "Build lib739kv, with what it needs, and nothing else" ${part})
option(KV739_INSTALL "Install with the project that this one is a part of" ${PROJECT_IS_TOP_LEVEL})
option(KV739_PACKAGE "Install what the Debian packages hold: ./run package" OFF)
option(KV739_PRODUCTION "Optimize everything and harden it, for installation" OFF)
if(part OR KV739_CLIENT_ONLY OR KV739_PACKAGE)
  set(KV739_PRODUCTION ON)
endif()

list(APPEND CMAKE_MODULE_PATH ${PROJECT_SOURCE_DIR}/cmake)
include(GNUInstallDirs)
include(Compiler)  # accepted compilers, language level
if(KV739_CLIENT_ONLY)
  include(ClientOnly)
else()
  include(Toolchain)   # flags, warnings, sanitizers, ccache
endif()
include(StaticRuntime)
if(KV739_PRODUCTION AND PROJECT_IS_TOP_LEVEL)
  include(Production)  # hardening; inside another project, that project's flags apply
endif()
include(Dependencies)  # the system's libraries, and their accepted versions
include(Version)       # kv739_version: version and git revision
if(KV739_CLIENT_ONLY)
  add_subdirectory(proto)
  add_subdirectory(kv)
  add_subdirectory(client)
  return()
endif()

option(KV739_BUILD_TESTS "Build the tests" ON)
option(KV739_BUILD_BENCHMARKS "Build the benchmarks" ON)
option(KV739_PRECOMPILE "Precompile the headers of other projects; needs clang" OFF)
if(NOT KV739_PRODUCTION)
  add_compile_definitions(KV739_PLANTED_BUGS)  # see raft/planted.h
endif()

if(KV739_PACKAGE)
  set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME kv739-server)
  set(CMAKE_SKIP_INSTALL_RPATH ON)  # the loader looks there anyway
endif()

add_subdirectory(proto)
add_subdirectory(raft)
add_subdirectory(kv)
add_subdirectory(server)
add_subdirectory(client)
kv739_unoptimized_under_sanitizers(kv739_admin_report kv739_api kv739_backup kv739-backup kv739_bulk
  kv739_client_core kv739_client_full kv739_collection kv739_http_frontend kv739_json kv739_load kv739_records kv739_redis
  kv739_redis_source)
kv739_order_objects(kv739d)
include(StaticCommand)
kv739_link_command()
kv739_order_objects(kv739-backup)
if(KV739_PRODUCTION AND PROJECT_IS_TOP_LEVEL)
  add_custom_target(kv739_production_check ALL
    COMMAND ${KV739_PRODUCTION_CHECK} $<TARGET_FILE:kv739d> $<TARGET_FILE:kv739> $<TARGET_FILE:739kv>
      $<TARGET_FILE:kv739-backup>
    COMMENT "Checking optimization and hardening" VERBATIM)
endif()
install(FILES config/kv739d.yaml config/local.conf config/prometheus.yml config/alerts.yml
  DESTINATION ${CMAKE_INSTALL_DATADIR}/kv739)
install(DIRECTORY config/grafana DESTINATION ${CMAKE_INSTALL_DATADIR}/kv739)
include(Manual)  # manual pages
if(KV739_PACKAGE)
  include(Package)
endif()
if(KV739_BUILD_TESTS)
  enable_testing()
  include(Testing)  # kv739_test()
  add_subdirectory(tests)
endif()
if(KV739_PRECOMPILE)
  include(Precompiled)
  kv739_precompile_headers()
endif()
