using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.WebConsole.Replays;

/// <summary>An event from a member's <c>/debug/raft</c>.</summary>
/// <param name="Member">The name of the member that recorded it.</param>
/// <param name="Micros">The machine's monotonic time.</param>
/// <param name="Peer">The name of the other member of a message; empty if there is none, or it is unknown.</param>
/// <param name="Request">The id of the client's request that an entry carries.</param>
/// <param name="Silence">For a timeout: the microseconds since the member last heard a leader.</param>
internal sealed record RaftEvent(string Member, string Kind, long Micros, string Peer = "", string Request = "", ulong Term = 0,
    ulong Index = 0, long Silence = 0, string Key = "")
{
    /// <param name="names">The members' names by their ids.</param>
    public static RaftEvent Of(string member, JsonElement json, IReadOnlyDictionary<string, string> names) => new(member,
        json.Text("kind"), json.Long("micros"), names.GetValueOrDefault(json.Text("peer"), ""), json.Text("request"),
        (ulong)json.Long("term"), (ulong)json.Long("index"), json.Long("silence"), json.Text("key"));
}
