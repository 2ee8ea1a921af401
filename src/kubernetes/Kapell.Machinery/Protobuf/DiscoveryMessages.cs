using System.Text.Json;

namespace Kapell.Machinery.Protobuf;

/// <summary>Encodes the discovery documents in protobuf. They are not resources, so they have no schema for the generic encoder.</summary>
/// <remarks>Kubernetes: apimachinery/pkg/apis/meta/v1/generated.proto</remarks>
internal static class DiscoveryMessages
{
    /// <returns>False if the kind is not a discovery document; nothing is written then.</returns>
    public static bool TryWrite(WireWriter wire, string kind, JsonElement json)
    {
        switch (kind)
        {
            case "APIVersions":
                Texts(wire, 1, json, "versions");
                Messages(wire, 2, json, "serverAddressByClientCIDRs", static (w, a) => Pair(w, a, "clientCIDR", "serverAddress"));
                return true;
            case "APIGroupList":
                Messages(wire, 1, json, "groups", Group);
                return true;
            case "APIGroup":
                Group(wire, json);
                return true;
            case "APIResourceList":
                wire.Text(1, json.Text("groupVersion"));
                Messages(wire, 2, json, "resources", Resource);
                return true;
            default:
                return false;
        }
    }

    private static void Group(WireWriter wire, JsonElement group)
    {
        wire.Text(1, group.Text("name"));
        Messages(wire, 2, group, "versions", GroupVersion);
        wire.Message(3, w => GroupVersion(w, group.Get("preferredVersion")));
    }

    private static void GroupVersion(WireWriter wire, JsonElement version) => Pair(wire, version, "groupVersion", "version");

    private static void Resource(WireWriter wire, JsonElement resource)
    {
        wire.Text(1, resource.Text("name"));
        wire.Bool(2, resource.Bool("namespaced"));
        wire.Text(3, resource.Text("kind"));
        wire.Message(4, w => Texts(w, 1, resource, "verbs")); // unlike the other lists, the verbs have a wrapper message
        Texts(wire, 5, resource, "shortNames");
        wire.Text(6, resource.Text("singularName"));
        Texts(wire, 7, resource, "categories");
        wire.Text(8, resource.Text("group"));
        wire.Text(9, resource.Text("version"));
        wire.Text(10, resource.Text("storageVersionHash"));
    }

    private static void Pair(WireWriter wire, JsonElement json, string first, string second)
    {
        wire.Text(1, json.Text(first));
        wire.Text(2, json.Text(second));
    }

    private static void Texts(WireWriter wire, int field, JsonElement json, string name)
    {
        foreach (JsonElement text in json.Items(name))
        {
            wire.Text(field, text.GetString() ?? "");
        }
    }

    private static void Messages(WireWriter wire, int field, JsonElement json, string name, Action<WireWriter, JsonElement> write)
    {
        foreach (JsonElement item in json.Items(name))
        {
            wire.Message(field, w => write(w, item));
        }
    }
}
