using System.Buffers.Binary;
using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Consul.Access;
using Kapell.Consul.Http;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Api;

/// <summary>
/// The routes below <c>/v1/event</c>. The store keeps the latest events, and each agent sees those whose filters match it.
/// </summary>
internal static class EventRoutes
{
    private const int EventsKept = 256, EventBytesMax = 512;
    private static readonly ConditionalWeakTable<string, Regex> Patterns = []; // each lives as long as its event
    private static readonly ConditionalWeakTable<UserEvent, RepeatedFault> Faults = [];

    public static void AddTo(ServerApi api, ILogger log)
    {
        api.AddWrite("PUT event/fire/", Fire);
        api.AddRead("GET event/list", (call, _) => new Query(Keys.Events, view => Visible(call, view, log).LastOrDefault()?.LTime ?? 1,
            view => Reply.Of(Json.Array(
                Visible(call, view, log).Select(static e => JsonSerializer.SerializeToNode(e, RecordJson.Default.UserEvent)))))
        {
            IsPrefix = true,
            Caching = Caching.Never,
        });
    }

    private static Func<Draft, Rights, Reply> Fire(Call call, string name)
    {
        (string node, string service, string tag) = (call["node"] ?? "", call["service"] ?? "", call["tag"] ?? "");
        int bytes = name.Length + call.Body.Length + node.Length + service.Length + tag.Length;
        ConsulException.ThrowIf(bytes > EventBytesMax, $"user event exceeds configured limit of {EventBytesMax} bytes before encoding");
        ConsulException.ThrowIf(tag.Length > 0 && service.Length == 0, "Cannot provide tag filter without service filter");
        ConsulException.ThrowIf(name.Length == 0, "Missing name", 400);
        Filter.Pattern(node, "Invalid node filter");
        Filter.Pattern(service, "Invalid service filter");
        Filter.Pattern(tag, "Invalid tag filter");
        return (draft, rights) =>
        {
            rights.DemandWrite(Resource.Event, name);

            // Go's client finds the event that an index stands for by XOR of the halves of its ID.
            byte[] id = RandomNumberGenerator.GetBytes(16);
            BinaryPrimitives.WriteUInt64BigEndian(id.AsSpan(8), BinaryPrimitives.ReadUInt64BigEndian(id) ^ draft.Index);
            UserEvent fired = new(Uuid.Of(id), name, call.Body.Length > 0 ? Convert.ToBase64String(call.Body) : null, node, service, tag, 1,
                draft.Index);
            draft.PutRecord($"{Keys.Events}{draft.Index:x16}", fired);
            foreach (Row old in draft.State.Range(Keys.Events).SkipLast(EventsKept))
            {
                draft.Delete(old.Key);
            }

            return Reply.Of(JsonSerializer.SerializeToNode(fired with { LTime = 0 }, RecordJson.Default.UserEvent));
        };
    }

    private static IEnumerable<UserEvent> Visible(Call call, View view, ILogger log) =>
        view.Store.Range(Keys.Events).Select(static row => row.As<UserEvent>()).Where(e =>
            (call["name"] is not { Length: > 0 } name || e.Name == name) && view.Rights.CanRead(Resource.Event, e.Name)
            && Reaches(e, call.Node, view.Store, log));

    private static bool Matches(string pattern, string text) =>
        pattern.Length == 0 || Patterns.GetValue(pattern, static p => Filter.Pattern(p, "Invalid filter")).IsMatch(text.AsSpan());

    private static bool Reaches(UserEvent fired, string node, State state, ILogger log)
    {
        bool IsMeant(Service service) => Matches(fired.ServiceFilter, service.Name)
            && (fired.TagFilter.Length == 0 || service.Tags.Any(tag => Matches(fired.TagFilter, tag)));
        try
        {
            return Matches(fired.NodeFilter, node)
                && (fired.ServiceFilter.Length == 0 || state.Range(Keys.Service(node)).Any(row => IsMeant(row.As<Service>())));
        }
        catch (RegexMatchTimeoutException)
        {
            // One event's costly filter must not fail the list of all events.
            Faults.GetValue(fired, e => new RepeatedFault(log, $"delivering the event {Base.GoQuote.Of(e.Name)} ({e.ID})"))
                .Report("its filter is too costly to match, so the event is left out; fire it again with a simpler filter");
            return false;
        }
    }
}
