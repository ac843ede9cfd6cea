%% Tests etcd servers with eetcd, the client of RabbitMQ and EMQX. It decodes one message from each DATA frame, and
%% matches trailers literally. It does not resume watches, so the program watches again after each restart.
-module(program).
-export([main/0]).

-define(PATIENCE_MS, 30000).
-define(BURST_EVENTS, 1202).
-define(LEASE_TTL_SECONDS, 10).

main() ->
    ok = logger:remove_handler(default),
    ok = logger:add_handler(default, logger_std_h, #{config => #{type => standard_error}}),
    {ok, _} = application:ensure_all_started(eetcd),
    Features = [{kv, fun kv/1}, {txn, fun txn/1}, {watch, fun watch/1}, {burst, fun burst/1},
                {'watch-kill', fun watch_kill/1}, {lease, fun lease/1}, {'lease-kill', fun lease_kill/1},
                {lock, fun lock/1}, {election, fun election/1}, {tls, fun tls/1}, {auth, fun auth/1}],
    halt(lists:max([run(Name, Feature) || {Name, Feature} <- Features])).

%% Runs a feature with its own connection and mailbox. Returns the exit code.
run(Name, Feature) ->
    {_, Monitor} = spawn_monitor(fun() -> Feature(connect(Name)) end),
    receive
        {'DOWN', Monitor, _, _, normal} -> io:format("~s: ok~n", [Name]), 0;
        {'DOWN', Monitor, _, _, Why} -> io:format("~s: failed: ~0P~n", [Name, Why, 25]), 1
    end.

connect(Name) ->
    {ok, _} = eetcd:open(Name, endpoints("ENDPOINTS")),
    Name.

endpoints(Variable) -> string:tokens(os:getenv(Variable), ",").

members() -> lists:seq(1, length(endpoints("ENDPOINTS"))).

ask(What) ->
    io:format("members: ~s~n", [What]),
    "done\n" = io:get_line("").

restart(Member) ->
    ask("kill " ++ integer_to_list(Member)),
    ask("wait").

until(Condition) -> until(Condition, ?PATIENCE_MS).

until(Condition, LeftMs) when LeftMs > 0 ->
    (catch Condition()) =:= true orelse begin timer:sleep(50), until(Condition, LeftMs - 50) end.

%% Passes messages to a function of the library until it knows one.
await(Handle) ->
    receive Message -> case Handle(Message) of unknown -> await(Handle); Result -> Result end
    after ?PATIENCE_MS -> error(timeout)
    end.

key(C, Key) -> eetcd_kv:with_key(eetcd_kv:new(C), Key).

put(C, Key, Value) ->
    {ok, #{header := #{revision := Revision}}} = eetcd_kv:put(C, Key, Value),
    Revision.

values(Request) ->
    {ok, #{kvs := Pairs}} = eetcd_kv:get(Request),
    [Value || #{value := Value} <- Pairs].

text({error, {grpc_error, #{'grpc-message' := Text}}}) -> Text.

grant(C, Seconds) ->
    {ok, #{'ID' := Lease}} = eetcd_lease:grant(C, Seconds),
    Lease.

leased(C, Key, Seconds) ->
    Lease = grant(C, Seconds),
    {ok, _} = eetcd_kv:put(eetcd_kv:with_lease(key(C, Key), Lease)),
    Lease.

watch_from(C, Key, Revision) ->
    Request = eetcd_watch:with_start_revision(eetcd_watch:with_key(eetcd_watch:new(), Key), Revision),
    {ok, Watch, _} = eetcd_watch:watch(C, Request, ?PATIENCE_MS),
    Watch.

%% Returns at least so many events as {Version, Value}.
events(_, Count) when Count =< 0 -> [];
events(Watch, Count) ->
    case await(fun(Message) -> eetcd_watch:watch_stream(Watch, Message) end) of
        {more, Next} -> events(Next, Count);
        {ok, Next, #{events := Events}} ->
            [{Version, Value} || #{kv := #{version := Version, value := Value}} <- Events]
                ++ events(Next, Count - length(Events))
    end.

kv(C) ->
    First = put(C, "kv/a", "1"),
    put(C, "kv/b", "2"),
    Last = put(C, "kv/a", "3"),
    All = eetcd_kv:with_prefix(key(C, "kv/")),
    [<<"3">>, <<"2">>] = values(All),
    [<<"1">>] = values(eetcd_kv:with_rev(All, First)),
    {ok, _} = eetcd_kv:compact(C, Last),
    <<"etcdserver: mvcc: required revision has been compacted">> = text(eetcd_kv:get(eetcd_kv:with_rev(All, First))),
    {ok, #{deleted := 2}} = eetcd_kv:delete(All).

txn(C) ->
    IsNew = eetcd_compare:version(eetcd_compare:new("txn"), "=", 0),
    Put = fun(Value) -> eetcd_op:put(#{key => "txn", value => Value}) end,
    {ok, #{succeeded := true}} = eetcd_kv:txn(C, IsNew, Put("1"), Put("2")),
    {ok, #{succeeded := false}} = eetcd_kv:txn(C, IsNew, Put("3"), Put("4")),
    [<<"4">>] = values(key(C, "txn")).

watch(C) ->
    Watch = watch_from(C, "watch", put(C, "watch", "1")),
    {ok, _} = eetcd_kv:delete(C, "watch"),
    [{1, <<"1">>}, {0, <<>>}] = events(Watch, 2).

burst(C) ->
    First = put(C, "burst", "0"),
    Live = watch_from(C, "burst", First),
    ask("burst"),
    Events = events(Live, ?BURST_EVENTS),
    {Versions, [_, <<_:200000/binary>> | _]} = lists:unzip(Events),
    Versions = lists:seq(1, ?BURST_EVENTS),
    Events = events(watch_from(C, "burst", First), ?BURST_EVENTS).

watch_kill(C) ->
    Step = fun(Member, Last) ->
        restart(Member),
        until(fun() -> values(key(C, "crash")) =/= [] end),
        Watch = watch_from(C, "crash", Last),
        Revision = put(C, "crash", "1"),
        Next = Member + 1,
        [{Member, _}, {Next, _}] = events(Watch, 2),
        Revision
    end,
    lists:foldl(Step, put(C, "crash", "0"), members()).

lease(C) ->
    Lease = leased(C, "lease/a", 60),
    leased(C, "lease/b", 4),
    {ok, #{keys := [<<"lease/a">>]}} = eetcd_lease:time_to_live(C, Lease, true),
    {ok, Keeper} = eetcd_lease:keep_alive(C, Lease),
    %% Its timer, several times at once. After a pause, the server answers the keep-alives in the same way.
    [Keeper ! {keep_ttl, 60000} || _ <- lists:seq(1, 3)],
    until(fun() -> values(key(C, "lease/b")) =:= [] end),
    #{ongoing := 0} = sys:get_state(Keeper),
    {ok, _} = eetcd_lease:revoke(C, Lease),
    <<"etcdserver: requested lease not found">> = text(eetcd_lease:revoke(C, Lease)).

lease_kill(C) ->
    {ok, Keeper} = eetcd_lease:keep_alive(C, leased(C, "kept", ?LEASE_TTL_SECONDS)),
    erlang:send_after(1500 * ?LEASE_TTL_SECONDS, self(), outlived),
    lists:foreach(fun restart/1, members()),
    receive outlived -> until(fun() -> values(key(C, "kept")) =/= [] end) end,
    gen_server:stop(Keeper),
    until(fun() -> values(key(C, "kept")) =:= [] end).

lock(C) ->
    {ok, #{key := Key}} = eetcd_lock:lock(C, <<"door">>, grant(C, 60)),
    Self = self(),
    Second = spawn_link(fun() -> Self ! {second, eetcd_lock:lock(C, <<"door">>, grant(C, 60))} end),
    until(fun() -> length(values(eetcd_kv:with_prefix(key(C, "door/")))) =:= 2 end),
    true = is_process_alive(Second),
    {ok, _} = eetcd_lock:unlock(C, Key),
    {ok, _} = await(fun({second, Result}) -> Result; (_) -> unknown end).

election(C) ->
    %% The library concludes this from headers that do not arrive.
    {ok, #{leader := election_no_leader}} = eetcd_election:observe(C, <<"vacant">>, 500),
    {ok, #{leader := First}} = eetcd_election:campaign(C, <<"office">>, grant(C, 60), <<"a">>),
    {ok, #{leader := #{value := <<"a">>}}} = eetcd_election:observe(C, <<"office">>, ?PATIENCE_MS),
    {ok, Second} = eetcd_election:campaign_request(C, <<"office">>, grant(C, 60), <<"b">>),
    {ok, _} = eetcd_election:resign(C, First),
    {ok, #{campaign := #{name := <<"office">>}}} =
        await(fun(Message) -> eetcd_election:campaign_response(Second, Message) end),
    {ok, #{kv := #{value := <<"b">>}}} = eetcd_election:leader(C, <<"office">>).

%% This version cannot log in, since it first asks for the status without a token. So this feature comes last.
auth(C) ->
    {ok, _} = eetcd_auth:user_add(C, "root", "secret"),
    {ok, _} = eetcd_auth:user_grant_role(C, "root", "root"),
    {ok, _} = eetcd_auth:auth_enable(C),
    <<"etcdserver: user name is empty">> = text(eetcd_kv:put(C, "auth", "1")).

tls(_) ->
    File = fun(Name) -> filename:join(os:getenv("CERTS"), Name) end,
    Own = [{certfile, File("client.crt")}, {keyfile, File("client.key")}],
    {ok, _} = eetcd:open(secure, endpoints("TLS_ENDPOINTS"), tls, Own),
    put(secure, "tls", "1"),
    [<<"1">>] = values(key(secure, "tls")),
    eetcd:open(stranger, endpoints("TLS_ENDPOINTS"), tls, []),
    {error, _} = eetcd_kv:get(stranger, "tls").
