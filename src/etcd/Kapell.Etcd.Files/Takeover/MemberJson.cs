using System.Text.Json;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Files.Takeover;

/// <summary>Reads etcd's JSON about a member, whole or in part.</summary>
/// <remarks>etcd: server/etcdserver/api/membership/member.go, cluster.go ConfigChangeContext</remarks>
internal static class MemberJson
{
    /// <summary>Copies the fields of the JSON into the member. Returns true if it describes a learner's promotion.</summary>
    /// <exception cref="JsonException">The text is not valid JSON.</exception>
    /// <exception cref="FormatException">The JSON has an unexpected shape.</exception>
    public static bool Read(string text, Member member)
    {
        using JsonDocument document = JsonDocument.Parse(text);
        if (document.RootElement.ValueKind != JsonValueKind.Object)
        {
            throw new FormatException("the member's JSON is not an object");
        }

        bool promotes = false;
        foreach (JsonProperty property in document.RootElement.EnumerateObject())
        {
            switch (property.Name, property.Value.ValueKind)
            {
                case ("id", JsonValueKind.Number):
                    member.ID = property.Value.GetUInt64();
                    break;
                case ("name", JsonValueKind.String):
                    member.Name = property.Value.GetString();
                    break;
                case ("peerURLs", JsonValueKind.Array):
                    member.PeerURLs.Clear();
                    member.PeerURLs.AddRange(Strings(property.Value));
                    break;
                case ("clientURLs", JsonValueKind.Array):
                    member.ClientURLs.Clear();
                    member.ClientURLs.AddRange(Strings(property.Value));
                    break;
                case ("isLearner", JsonValueKind.True):
                    member.IsLearner = true;
                    break;
                case ("isPromote", JsonValueKind.True):
                    promotes = true;
                    break;
            }
        }

        return promotes;
    }

    private static IEnumerable<string> Strings(JsonElement array) => array.EnumerateArray().Select(static e =>
        e.ValueKind == JsonValueKind.String ? e.GetString()! : throw new FormatException("a member's URL is not a string"));
}
