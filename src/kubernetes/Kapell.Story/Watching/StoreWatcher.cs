using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Story.History;

namespace Kapell.Story.Watching;

/// <summary>
/// Records the store's leader, term and members as the pseudo-object <c>store/members</c>. Terms only increase, so an election between two
/// polls still shows. Not safe for concurrent use.
/// </summary>
internal sealed class StoreWatcher(KubeClient client, Recorder recorder)
{
    public const string Name = "members";
    public static readonly WatchedResource Resource = new(new GroupVersionResource(ObjectPlace.HistoryGroup, "v1", "stores"), "Store");
    private bool _isSilent; // /kapell/store is not served, or is forbidden for this user

    /// <param name="kind">Present for a file's initial snapshot. Modified is recorded only if the state has changed.</param>
    public async Task LookAsync(RecordKind kind, CancellationToken cancellation)
    {
        if (_isSilent && kind != RecordKind.Present)
        {
            return;
        }

        try
        {
            recorder.Add(Resource, StateOf([.. (await client.GetPathAsync("/kapell/store", cancellation)).Root.Items("members")]), kind);
            _isSilent = false;
        }
        catch (StatusException e) when (e.IsNotFound || e.Status.Code == 403)
        {
            _isSilent = true;
        }
    }

    internal static KubeObject StateOf(IReadOnlyList<JsonElement> members)
    {
        JsonElement[] voters = [.. members.Where(static m => !m.Bool("learner"))];
        int majority = (voters.Length / 2) + 1;
        IGrouping<string, JsonElement>? led = voters.Where(static m => m.Text("leader").Length > 0).GroupBy(static m => m.Text("leader"))
            .FirstOrDefault(g => g.Count() >= majority);
        long Highest(string field) => members.Select(m => m.Long(field)).DefaultIfEmpty().Max();
        return KubeObject.From(new JsonObject
        {
            ["metadata"] = new JsonObject
            {
                ["name"] = Name, ["uid"] = "store", ["resourceVersion"] = Highest("revision").ToString(CultureInfo.InvariantCulture),
                ["managedFields"] = new JsonArray(new JsonObject { ["manager"] = "store" }),
            },
            ["leader"] = led?.Key, ["term"] = Highest("term"), ["mayFail"] = led is null ? 0 : led.Count() - majority,
            ["members"] = new JsonObject(members.DistinctBy(static m => m.Text("name")).Select(static m => KeyValuePair.Create(
                m.Text("name"), (JsonNode?)(!m.Bool("answers") ? "silent" : m.Bool("learner") ? "learner" : "voter")))),
        });
    }
}
