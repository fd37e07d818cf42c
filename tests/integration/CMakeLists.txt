# Real processes.
set(tests
  basic_test damage_test quiet_test failover_test exactly_once_test http_test scan_test bench_test
  leader_spread_test forwarding_test languages_test console_test bad_input_test clean_stop_test
  growth_test membership_cli_test limits_test kv739d_test readiness_process_test)
# Compiled together, apart from those above: names at namespace scope must differ
# within one of the two.
set(second
  transfer_test cli_test cli_coordination_test snapshot_test sibling_groups_test multi_group_test many_groups_test membership_test
  membership_first_start_test clock_test classic_api_test restart_test host_names_test
  permissions_test action_table_test session_test grpc_data_model_test
  moving_slots_test disk_full_test hash_tags_test no_cluster_file_test connecting_test
  tls_test tls_renewal_test backup_status_test zone_loss_test)
if(PROMTOOL)
  list(APPEND second metrics_test)
else()
  message(WARNING "promtool is missing (package prometheus): no metrics_test")
endif()
if(NGINX AND HAPROXY)
  list(APPEND tests proxy_test)
else()
  message(WARNING "nginx or haproxy is missing: no proxy_test")
endif()
if(ETCD AND ETCDCTL AND REDIS_SERVER AND REDIS_CLI)
  list(APPEND tests migration_test)
else()
  message(WARNING "etcd, etcdctl, redis-server or redis-cli is missing: no migration_test")
endif()
function(kv739_find_sources variable)
  list(TRANSFORM ARGN REPLACE ".+" "*/\\0.cc" OUTPUT_VARIABLE patterns)
  file(GLOB found RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${patterns})
  set(${variable} ${found} PARENT_SCOPE)
endfunction()
kv739_find_sources(sources ${tests})
kv739_find_sources(second_sources ${second})
kv739_tests(integration_tests TESTS ${sources} ${second_sources}
  SUPPORT cluster/multi_group.cc ../fault/network.cc security/tls_cluster.cc
  SECOND ${second_sources} cluster/multi_group.cc security/tls_cluster.cc
  APART command/migration_test.cc cluster/readiness_process_test.cc
  LIBS kv739_test_cluster kv739_test_certificates kv739_kv kv739_common kv739_grpc_clock kv739_client_full
    nlohmann_json::nlohmann_json PkgConfig::XXHASH
  LABELS integration TIMEOUT 300)
# What takes longest has the highest cost: ctest begins with it.
set_tests_properties(${tests} ${second} PROPERTIES COST 10)
set_tests_properties(snapshot_test languages_test growth_test scan_test sibling_groups_test quiet_test
  membership_first_start_test bench_test cli_test kv739d_test PROPERTIES COST 20)
set_tests_properties(membership_test membership_cli_test leader_spread_test PROPERTIES COST 50)
set_tests_properties(snapshot_test PROPERTIES COST 100)
set_tests_properties(sibling_groups_test PROPERTIES RUN_SERIAL ON)  # 1,000 groups need two cores
set_property(TEST sibling_groups_test APPEND PROPERTY LABELS serial)

add_executable(classic_api_program clients/classic_api_program.c)
target_compile_options(classic_api_program PRIVATE -Wall -Wextra -Wpedantic -Werror)
target_include_directories(classic_api_program PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(classic_api_program PRIVATE 739kv)

# The clock that programs are shown, and the client that is shown it.
add_library(stepped_clock MODULE ${PROJECT_SOURCE_DIR}/tests/support/process/stepped_clock.c)
target_compile_options(stepped_clock PRIVATE -Wall -Wextra)
target_compile_definitions(stepped_clock PRIVATE _GNU_SOURCE)
target_link_libraries(stepped_clock PRIVATE ${CMAKE_DL_LIBS} Threads::Threads)
add_executable(clock_program hosts/clock_program.c)
target_include_directories(clock_program PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(clock_program PRIVATE 739kv)

add_dependencies(integration_tests classic_api_program clock_program stepped_clock)

# The clients for C++ and Python that lie on lib739kv.
kv739_tests(binding_tests TESTS clients/cpp_client_test.cc clients/cpp_data_model_test.cc
  clients/python_client_test.cc clients/ranges_client_test.cc
  LIBS kv739_test_cluster LABELS integration TIMEOUT 300)
add_executable(example_hpp ${PROJECT_SOURCE_DIR}/client/examples/example_hpp.cc)
target_link_libraries(example_hpp PRIVATE 739kv)
add_dependencies(binding_tests example_hpp)
target_compile_definitions(binding_tests PRIVATE CMAKE_PROGRAM="${CMAKE_COMMAND}"
  KV739_PYTHON_DIR="${KV739_PYTHON_DIR}")
kv739_add_test(pip_source_test binding_tests LABELS integration long TIMEOUT 1900
  ARGS --gtest_also_run_disabled_tests --gtest_filter=*PipCompilesTheLibrary)
add_test(NAME cpp_header_test
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/clients/cpp_header_test.sh ${CMAKE_CXX_COMPILER})
set_tests_properties(cpp_header_test PROPERTIES LABELS integration TIMEOUT 120)

# The shell blocks of the manual print what the pages show, and the test notices
# when they do not.
add_test(NAME recipes_test
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/manual/recipes.py --build ${PROJECT_BINARY_DIR}
  WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
add_test(NAME recipes_check
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/manual/recipes_check.py --build ${PROJECT_BINARY_DIR})
add_test(NAME backup_page_test
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/manual/backup_page.py --build ${PROJECT_BINARY_DIR})
add_test(NAME standby_page_test
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/manual/standby_page.py --build ${PROJECT_BINARY_DIR})
set_tests_properties(recipes_test recipes_check backup_page_test standby_page_test PROPERTIES
  LABELS integration TIMEOUT 300 SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)

add_test(NAME demo_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/manual/demo_test.py --build ${PROJECT_BINARY_DIR})
set_tests_properties(demo_test PROPERTIES LABELS integration TIMEOUT 300
  SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)

# config/kubernetes, in network namespaces with a DNS server.
foreach(case manifests own_name pods_in_order scaling pods_at_once)
  add_test(NAME containers_${case}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/deployment/containers.py --build ${PROJECT_BINARY_DIR} ${case})
  set_tests_properties(containers_${case} PROPERTIES LABELS integration TIMEOUT 300
    SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endforeach()
set_tests_properties(containers_scaling containers_pods_at_once PROPERTIES LABELS "integration;long")

# config/containers. The first run compiles the packages, on one core if need be.
add_test(NAME image_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/deployment/image.py)
set_tests_properties(image_test PROPERTIES LABELS "integration;long" TIMEOUT 7200
  SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)

# The Helm chart: what it renders, and its releases on a real control plane.
add_test(NAME chart_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/deployment/chart.py)
set_tests_properties(chart_test PROPERTIES LABELS integration TIMEOUT 300
  SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
foreach(case maintenance restore released_chart released_manifests)
  add_test(NAME chart_${case}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/deployment/chart_cluster.py --build ${PROJECT_BINARY_DIR} ${case})
  set_tests_properties(chart_${case} PROPERTIES LABELS "integration;long" TIMEOUT 2400
    SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endforeach()

# kv739d --single, and the command lines of other deployment scripts.
foreach(case Alone Compatibility Growth)
  string(TOLOWER single_server_${case} name)
  add_test(NAME ${name}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/keys/single_server.py --build ${PROJECT_BINARY_DIR} ${case})
  set_tests_properties(${name} PROPERTIES LABELS integration TIMEOUT 300
    SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endforeach()
set_tests_properties(single_server_growth PROPERTIES LABELS "integration;long")

foreach(case Identity Health)
  string(TOLOWER ${case}_test name)
  add_test(NAME ${name}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/deployment/identity_and_health.py --build ${PROJECT_BINARY_DIR} ${case})
  set_tests_properties(${name} PROPERTIES LABELS integration TIMEOUT 400
    SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endforeach()

add_test(NAME groups_of_three
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/cluster/groups_of_three.py --build ${PROJECT_BINARY_DIR})
set_tests_properties(groups_of_three PROPERTIES LABELS integration TIMEOUT 400
  ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)

# The console in a browser on the servers' host, and on another host with TLS.
function(kv739_console_test name labels case)
  add_test(NAME console_${name}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/console/console_hosts.py --build ${PROJECT_BINARY_DIR} ${case})
  set_tests_properties(console_${name} PROPERTIES LABELS "${labels}" TIMEOUT 600 SKIP_RETURN_CODE 77
    SKIP_REGULAR_EXPRESSION "OK \\(skipped" ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endfunction()
kv739_console_test(other_host integration OtherHost)
kv739_console_test(same_host "integration;long" SameHost)
kv739_console_test(firefox "integration;long" Firefox)

add_test(NAME defaults_test
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/keys/defaults.py --build ${PROJECT_BINARY_DIR})
set_tests_properties(defaults_test PROPERTIES LABELS integration TIMEOUT 300
  SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)

add_test(NAME supervisor_test
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/hosts/supervisor.py --build ${PROJECT_BINARY_DIR})
set_tests_properties(supervisor_test PROPERTIES LABELS integration TIMEOUT 400
  SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)

add_test(NAME systemd_test
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/deployment/systemd.sh ${PROJECT_BINARY_DIR})
set_tests_properties(systemd_test PROPERTIES LABELS "integration;long" TIMEOUT 1200
  SKIP_RETURN_CODE 77)

# The acceptance test, and the rules of starting servers on separate hosts.
function(kv739_hosts_test name labels timeout case)
  add_test(NAME separate_hosts${name}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/hosts/separate_hosts.py --build ${PROJECT_BINARY_DIR} ${case})
  set_tests_properties(separate_hosts${name} PROPERTIES LABELS "${labels}" TIMEOUT ${timeout}
    COST 60 SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endfunction()
kv739_hosts_test("" integration 400 Life.test_one_server_on_each_host)
kv739_hosts_test(_pages integration 300 Pages)
kv739_hosts_test(_stranger integration 300 Stranger)
kv739_hosts_test(_closing integration 400 Closing)
kv739_hosts_test(_rules integration 400 Rules)
kv739_hosts_test(_changes integration 400 Changes)
kv739_hosts_test(_own_certificates "integration;long" 600 Life.test_own_certificates)
kv739_hosts_test(_three_each "integration;long" 1800 Life.test_three_servers_on_each_host)

# The adapters of clients/interfaces.py for C and C++.
add_executable(interface_program_c clients/interface_program.c)
add_executable(interface_program_cpp clients/interface_program.cc)
foreach(program interface_program_c interface_program_cpp)
  target_compile_options(${program} PRIVATE -O0 -Wall -Wextra -Wpedantic -Werror)
  target_include_directories(${program} PRIVATE ${PROJECT_SOURCE_DIR})
  target_link_libraries(${program} PRIVATE 739kv)
  add_dependencies(kv739_cluster_tests ${program})
endforeach()

foreach(script keys/namespaces keys/hashes clients/interfaces clients/following keys/views
               keys/batches keys/rate_limits security/shared_server)
  cmake_path(GET script FILENAME name)
  add_test(NAME ${name}_test
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${script}.py --build ${PROJECT_BINARY_DIR})
  set_tests_properties(${name}_test PROPERTIES LABELS integration TIMEOUT 300
    SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endforeach()

# client/go. Compiling Go's libraries takes most of the first run.
function(kv739_go_test name labels)
  add_test(NAME ${name}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/clients/go_client.py --build ${PROJECT_BINARY_DIR} ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS "${labels}" TIMEOUT 900 COST 60
    SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endfunction()
kv739_go_test(go_client_test integration -short)
kv739_go_test(go_client_faults "integration;long" -run=Faults|Slots)

# Encryption at rest.
add_library(crash_at MODULE ${PROJECT_SOURCE_DIR}/tests/support/storage/crash_at.c)
target_compile_definitions(crash_at PRIVATE _GNU_SOURCE)
target_link_libraries(crash_at PRIVATE ${CMAKE_DL_LIBS})
add_dependencies(integration_tests crash_at)
function(kv739_encryption_test name labels timeout)
  add_test(NAME encryption_${name}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/security/encryption.py --build ${PROJECT_BINARY_DIR} ${ARGN})
  set_tests_properties(encryption_${name} PROPERTIES LABELS "${labels}" TIMEOUT ${timeout}
    SKIP_REGULAR_EXPRESSION "OK \\(skipped" ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endfunction()
kv739_encryption_test(leaks integration 300 Leaks Refusals)
kv739_encryption_test(conversion integration 300 RollingRestarts)
kv739_encryption_test(disk_image "integration;long" 600 DiskImage)
kv739_encryption_test(crashes "integration;long" 3600 Crashes)

add_test(NAME hundred_servers
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/hosts/hundred_servers.py --build ${PROJECT_BINARY_DIR})
set_tests_properties(hundred_servers PROPERTIES LABELS "integration;long" TIMEOUT 1200
  SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)

# The runbooks for a lost majority, as printed.
foreach(case three_disks group_0 other_group tls_and_bad_plans)
  add_test(NAME runbook_${case}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/manual/runbooks.py --build ${PROJECT_BINARY_DIR} ${case})
  set_tests_properties(runbook_${case} PROPERTIES LABELS "integration;long" TIMEOUT 600
    SKIP_RETURN_CODE 77 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endforeach()
set_tests_properties(runbook_three_disks PROPERTIES LABELS integration TIMEOUT 300)
add_dependencies(kv739_cluster_tests kv739 kv739-backup kv739d 739kv)

kv739_limit_clusters()
