using System.Text;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Apply;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

/// <summary>Tests that skipping the parts of an update that have their stored bytes changes no result.</summary>
public sealed class StoredBytesTests
{
    [Fact]
    public void Views_are_equal_if_their_trees_are()
    {
        string[] texts = """
            null true false 0 1 1.0 1e0 1.5 -1 99999999999999999999 "" "1" "a" "\u0061" "\\u0061" "é" "\u00e9" "true" [] [null] [1] [1,2] [2,1]
            {} {"a":null} {"b":null} {"a":1} {"\u0061":1} {"é":1} {"a":1,"b":[{}]} {"b":[{}],"a":1} {"b":[[]],"a":1}
            """.Split(' ', '\n');
        using JsonIndex values = new(Encoding.UTF8.GetBytes($"[{string.Join(',', texts)}]"), ValueSchema.AnyJson);

        foreach (JsonView left in values.Root)
        {
            foreach (JsonView right in values.Root)
            {
                Assert.Equal(JsonNode.DeepEquals(left.ToNode(), right.ToNode()), left.DeepEquals(right));
                Assert.Equal(left.ToNode().SameAs(right.ToNode()), left.SameAs(right));
            }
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
        // No object or list of an indented text has the bytes of the update, so all of it is walked.
        JsonObject old = JsonBytes.ParseObject(stored);
        using JsonIndex index = new(stored, kind), indented = new(Encoding.UTF8.GetBytes(old.ToString()), kind);
        using IndexedObject update = new(next, kind.OpenValue);

        Comparison ofAll = new(indented.Root, update.Root, FieldFilter.All), ofBytes = new(index.Root, update.Root, FieldFilter.All);

        Assert.Equal(JsonNode.DeepEquals(old, next), index.Root.DeepEquals(update.Root));
        Assert.Equal(ofAll.Changed.ToJson(), ofBytes.Changed.ToJson());
        Assert.Equal(ofAll.Removed.ToJson(), ofBytes.Removed.ToJson());
        Assert.Equal(ofAll.HasKeylessItem, ofBytes.HasKeylessItem);
        return ofBytes;
    }
}
