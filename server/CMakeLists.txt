# What a node is. kv739_wal is the write-ahead log alone, kv739_http an HTTP
# server that knows nothing of the rest, kv739_server all the rest but HTTP for
# keys, which is kv739_http_frontend, kv739d the program.
file(GLOB wal_sources CONFIGURE_DEPENDS wal/*.cc)
kv739_library(kv739_wal ${wal_sources})
kv739_unity(kv739_wal)
kv739_no_exceptions(kv739_wal)
target_link_libraries(kv739_wal PUBLIC kv739_raft kv739_space absl::status absl::statusor absl::strings
  absl::btree absl::flat_hash_map absl::any_invocable absl::synchronization PkgConfig::XXHASH Threads::Threads)

file(GLOB http_sources CONFIGURE_DEPENDS http/*.cc)
kv739_library(kv739_http ${http_sources})
kv739_unity(kv739_http)
target_link_libraries(kv739_http PUBLIC absl::any_invocable absl::flat_hash_set absl::status
  absl::strings absl::time Threads::Threads PRIVATE Boost::headers ZLIB::ZLIB nlohmann_json::nlohmann_json)

# What runs at a start: command line, settings, which server this is, and the
# supervisor.
file(GLOB config_sources CONFIGURE_DEPENDS config/*.cc join/*.cc supervisor/*.cc)
add_library(kv739_config OBJECT ${config_sources})
kv739_warnings(kv739_config)
kv739_unity(kv739_config MERGE ALL)
kv739_seldom(kv739_config ONCE)
target_link_libraries(kv739_config PUBLIC kv739_kv kv739_text kv739_proto kv739_version absl::status absl::strings
  absl::time yaml-cpp CLI11::CLI11)

# The calls of operators, except the status, which loops over all groups.
file(GLOB admin_sources CONFIGURE_DEPENDS rpc/admin_*.cc rpc/history.cc
  rpc/node_client.cc rpc/node_service.cc rpc/propose_change.cc rpc/reflection.cc rpc/supervisor_client.cc)
add_library(kv739_admin_services OBJECT ${admin_sources})
kv739_warnings(kv739_admin_services)
kv739_unity(kv739_admin_services)
kv739_seldom(kv739_admin_services ONCE)
kv739_no_exceptions(kv739_admin_services)
target_link_libraries(kv739_admin_services PUBLIC kv739_kv kv739_proto kv739_version)

file(GLOB sources CONFIGURE_DEPENDS base/*.cc log/*.cc os/*.cc auth/*.cc net/*.cc peer/*.cc
  membership/*.cc replica/*.cc replica/*/*.cc admission/*.cc host/*.cc metrics/*.cc request/*.cc rpc/*.cc
  frontend/*.cc frontend/native/*.cc frontend/grpc/*.cc)
list(REMOVE_ITEM sources ${admin_sources})
kv739_library(kv739_server ${sources} $<TARGET_OBJECTS:kv739_config> $<TARGET_OBJECTS:kv739_admin_services>)
kv739_unity(kv739_server MERGE base log os auth net metrics peer
  UNITS "admission,host" "replica,audit,move,snapshot" "expiry,feed,lock,transaction,backup,view,namespace" "request,frontend,native,grpc"
  APART net/congestion.cc)
kv739_no_exceptions(kv739_server)
target_link_libraries(kv739_server PUBLIC kv739_kv kv739_text kv739_wal kv739_http kv739_proto kv739_grpc_clock kv739_version
  kv739_client_full
  absl::any_invocable absl::btree absl::flat_hash_set absl::random_random absl::synchronization
  absl::time gRPC::grpc++ PkgConfig::PROMETHEUS
  yaml-cpp CLI11::CLI11 ZLIB::ZLIB nlohmann_json::nlohmann_json)

# The HTTP front end.
set(gateway ${CMAKE_CURRENT_SOURCE_DIR}/frontend/http)
file(GLOB_RECURSE console_files CONFIGURE_DEPENDS ${gateway}/console/*.html ${gateway}/console/*.css
  ${gateway}/console/*.js ${gateway}/console/*.svg)
set(assets ${CMAKE_CURRENT_BINARY_DIR}/gateway_assets.cc)
add_custom_command(OUTPUT ${assets}
  COMMAND ${CMAKE_COMMAND} -DOUTPUT=${assets} -DSCHEMAS=${gateway}/schemas.json
          -DCONSOLE=${gateway}/console "-DFILES=${console_files}"
          -P ${PROJECT_SOURCE_DIR}/cmake/Embed.cmake
  DEPENDS ${gateway}/schemas.json ${console_files} ${PROJECT_SOURCE_DIR}/cmake/Embed.cmake VERBATIM)
file(GLOB http_frontend_sources CONFIGURE_DEPENDS frontend/http/*.cc frontend/http/*/*.cc)
kv739_library(kv739_http_frontend ${http_frontend_sources})
kv739_unity(kv739_http_frontend MERGE ALL)
target_sources(kv739_http_frontend PRIVATE ${assets})
set_source_files_properties(${assets} PROPERTIES COMPILE_OPTIONS -Wno-overlength-strings)
target_link_libraries(kv739_http_frontend PUBLIC kv739_client_full kv739_admin_report kv739_collection kv739_json kv739_server
  nlohmann_json::nlohmann_json)

# The Redis service and its front end.
file(GLOB redis_sources CONFIGURE_DEPENDS redis/*.cc redis/*/*.cc frontend/redis/*.cc)
kv739_library(kv739_redis ${redis_sources})
kv739_unity(kv739_redis)
kv739_no_exceptions(kv739_redis)
target_link_libraries(kv739_redis PUBLIC kv739_server kv739_collection
  PRIVATE absl::cleanup absl::int128 absl::random_random absl::str_format OpenSSL::Crypto PkgConfig::SECCOMP
  -l:liblua5.1-cjson.a -l:liblua5.1-bitop.a -l:liblua5.1.a m ${CMAKE_DL_LIBS})
# Lua is linked statically for redis/script/string_hash.cc.
target_include_directories(kv739_redis SYSTEM PRIVATE ${LUA_INCLUDE_DIRS})
target_link_options(kv739_redis INTERFACE LINKER:--wrap=luaS_newlstr,--undefined=__wrap_luaS_newlstr)

file(GLOB node_sources CONFIGURE_DEPENDS node/*.cc)
kv739_library(kv739_main main.cc ${node_sources})
kv739_unity(kv739_main MERGE ALL)
kv739_seldom(kv739_main ONCE)
target_link_libraries(kv739_main PUBLIC kv739_server kv739_http_frontend kv739_redis)

add_executable(kv739d)  # kv739_order_objects() adds its objects
target_link_libraries(kv739d PRIVATE kv739_main)
if(TARGET PkgConfig::JEMALLOC)
  target_link_libraries(kv739d PRIVATE PkgConfig::JEMALLOC)
endif()
install(TARGETS kv739d)
# The name under which the server was known before.
file(CREATE_LINK kv739d ${CMAKE_CURRENT_BINARY_DIR}/distributed_keyvaluestore SYMBOLIC)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/distributed_keyvaluestore
  DESTINATION ${CMAKE_INSTALL_BINDIR})
