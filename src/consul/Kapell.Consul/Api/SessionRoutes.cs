using Kapell.Base;
using Kapell.Consul.Access;
using Kapell.Consul.Http;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Api;

/// <summary>The routes below <c>/v1/session</c>.</summary>
internal static class SessionRoutes
{
    private static readonly TimeSpan LockDelayDefault = TimeSpan.FromSeconds(15), TtlMax = TimeSpan.FromHours(24);

    public static void AddTo(ServerApi api, TimeSpan ttlMin)
    {
        api.AddWrite("PUT session/create", (call, _) => Create(call, ttlMin));
        api.AddWrite("PUT session/destroy/", static (_, id) => Change(Named(id), static (draft, row) =>
        {
            draft.EndSession(row?.As<Session>().ID ?? "");
            return Reply.True;
        }));
        api.AddWrite("PUT session/renew/", static (_, id) => Change(Named(id), (draft, row) =>
        {
            draft.Renewed.Add(row?.Key ?? throw new ConsulException($"Session id '{id}' not found", 404));
            return Reply.Of(Json.Array([row.ToJson()]));
        }));
        api.AddRead("GET session/info/", static (_, id) => List(state => state.Session(Named(id)) is { } row ? [row] : []));
        api.AddRead("GET session/list", static (_, _) => List(static state => state.Range(Keys.Sessions)));
        api.AddRead("GET session/node/", static (_, node) => node.Length == 0 ? throw ConsulException.BadRequest("Missing node name")
            : List(state => state.Listed(Keys.SessionsOf(node)).Select(id => state[Keys.Sessions + id]!)));
    }

    private static string Named(string id) => id.Length > 0 ? id : throw ConsulException.BadRequest("Missing session");

    private static Query List(Func<State, IEnumerable<Row>> find) =>
        new(Keys.SessionsMark, static view => view.Store.IndexOf(Keys.SessionsMark),
        view => Reply.Of(Json.Array(
            find(view.Store).Where(row => view.Rights.CanRead(Resource.Session, row.As<Session>().Node))
                .Select(static row => row.ToJson()))));

    private static Func<Draft, Rights, Reply> Change(string id, Func<Draft, Row?, Reply> change) => (draft, rights) =>
    {
        Row? row = draft.State.Session(id);
        return row is null || rights.CanWrite(Resource.Session, row.As<Session>().Node) ? change(draft, row)
            : throw ConsulException.Denied();
    };

    private static Func<Draft, Rights, Reply> Create(Call call, TimeSpan ttlMin)
    {
        // Consul ignores unknown fields of a session.
        Session session = (call.Body.Length > 0 ? call : call with { Body = [.. "{}"u8] }).Read(f => Read(f, call.Node),
            refusesUnknown: false);
        return (draft, rights) =>
        {
            rights.DemandWrite(Resource.Session, session.Node);
            if (session.Behavior is not ("release" or "delete"))
            {
                throw new ConsulException($"Invalid Behavior setting '{session.Behavior}'");
            }

            if (TtlOf(session.TTL) is { Ticks: not 0 } ttl && (ttl < ttlMin || ttl > TtlMax))
            {
                throw new ConsulException(
                    $"Invalid Session TTL '{(Int128)ttl.Ticks * 100}', must be between "
                        + $"[{GoDuration.Format(ttlMin)}={GoDuration.Format(TtlMax)}]");
            }

            draft.CreateSession(session);
            return Reply.Of(Json.Object([("ID", session.ID)]));
        };
    }

    private static Session Read(Fields fields, string ownNode)
    {
        // A number below 1000 is seconds, a larger one nanoseconds.
        TimeSpan delay = fields.Duration("LockDelay", LockDelayDefault);
        delay = delay.Ticks < 10 && fields.IsNumber("LockDelay") ? TimeSpan.FromSeconds(Math.Max(0, fields.Number("LockDelay"))) : delay;
        SessionCheck[] ofServices = [.. fields.Blocks("ServiceChecks").Select(static check => new SessionCheck(check.Text("ID")))];
        return new Session(Uuid.New(), fields.Text("Name"), fields.Text("Node") is { Length: > 0 } node ? node : ownNode, delay.Ticks * 100,
            fields.Text("Behavior") is { Length: > 0 } behavior ? behavior : "release", fields.Text("TTL"),
            fields.Has("NodeChecks") || fields.Has("Checks") ? [.. fields.Texts("NodeChecks").Union(fields.Texts("Checks"))]
                : [Check.Alive],
            ofServices.Length > 0 ? ofServices : null);
    }

    private static TimeSpan TtlOf(string text)
    {
        try
        {
            return text.Length == 0 ? TimeSpan.Zero : Fields.ParseDuration(text);
        }
        catch (FormatException e)
        {
            throw new ConsulException($"Session TTL '{text}' invalid: {e.Message}");
        }
    }
}
