using System.Text;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Apply;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

/// <summary>Tests that comparing an update with the stored bytes gives the same results as comparing two trees.</summary>
public sealed class StoredBytesTests
{
    [Fact]
    public void Bytes_equal_a_node_if_their_tree_does()
    {
        string[] texts = """
            null true false 0 1 1.0 1e0 1.5 -1 99999999999999999999 "" "1" "a" "\u0061" "\\u0061" "é" "\u00e9" "true" [] [null] [1] [1,2] [2,1]
            {} {"a":null} {"b":null} {"a":1} {"\u0061":1} {"é":1} {"a":1,"b":[{}]} {"b":[{}],"a":1} {"b":[[]],"a":1}
            """.Split(' ', '\n');
        JsonNode?[] nodes = [.. texts.Select(static t => JsonNode.Parse(t)), true, false, 1, 1L, 1.5, "", "1", "a", "\\u0061", "é"];
        foreach (string text in texts)
        {
            byte[] json = Encoding.UTF8.GetBytes(text);
            Assert.All(nodes, node => Assert.Equal(JsonNode.DeepEquals(JsonNode.Parse(text), node), RawEquality.AreEqual(json, node)));
        }
    }

    [Fact]
    public void A_random_update_changes_the_same_fields()
    {
        RandomObjects objects = new(seed: 1);
        foreach (TypeSchema kind in RandomObjects.Kinds)
        {
            for (int i = 0; i < 50; i++)
            {
                JsonObject next = objects.Next(kind);
                byte[] stored = JsonBytes.Of(next);
                objects.Vary();
                Compare(stored, next, kind);
                Compare(stored, objects.Next(kind), kind);
            }
        }
    }

    [Fact]
    public void An_unchanged_item_without_its_key_is_noticed()
    {
        byte[] stored = """{"secrets":[{"kind":"Secret"}]}"""u8.ToArray();
        Assert.True(Compare(stored, JsonBytes.ParseObject(stored), RandomObjects.Kind("ServiceAccount")).HasKeylessItem);
    }

    [Fact]
    public void A_dropped_empty_list_counts_as_a_change()
    {
        TypeSchema role = RandomObjects.Kind("Role");
        ObjectDecoder.Decode("""{"rules":[{"verbs":["get"],"resourceNames":[]}]}"""u8.ToArray(), role, out JsonObject next, out _);
        Assert.False(Compare(JsonBytes.Of(next), next, role).Changed.IsEmpty);
    }

    private static Comparison Compare(byte[] stored, JsonObject next, TypeSchema kind)
    {
        using JsonIndex index = new(stored, kind);
        JsonObject old = JsonBytes.ParseObject(stored);
        TypedPlace root = new(kind.OpenValue, null);
        Comparison ofTrees = new(old, next, root, FieldFilter.All), ofBytes = new(old, next, root, FieldFilter.All, stored: index.Root);
        Assert.Equal(JsonNode.DeepEquals(old, next), index.Root.DeepEquals(next));
        Assert.Equal(ofTrees.Changed.ToJson(), ofBytes.Changed.ToJson());
        Assert.Equal(ofTrees.Removed.ToJson(), ofBytes.Removed.ToJson());
        Assert.Equal(ofTrees.HasKeylessItem, ofBytes.HasKeylessItem);
        return ofBytes;
    }
}
