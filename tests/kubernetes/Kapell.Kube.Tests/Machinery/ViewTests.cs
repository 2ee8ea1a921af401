using System.Reflection;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

/// <summary>Tests the generated views and their index, with System.Text.Json's tree as the judge.</summary>
public sealed class ViewTests
{
    [Fact]
    public void Each_property_reads_the_field_of_its_name_and_knows_its_path()
    {
        ReadRandom<PodView>();
        ReadRandom<NodeView>();
        ReadRandom<ConfigMapView>();
        ReadRandom<SecretView>();
        ReadRandom<LeaseView>();
        ReadRandom<EventView>();
        ReadRandom<EventsV1EventView>();
        ReadRandom<EndpointSliceView>();
    }

    [Theory]
    [InlineData("""{"metadata":[{"name":"a"}],"spec":null,"status":"}"}""")]
    [InlineData("""{"metadata":{"name":1,"labels":["a"],"generation":1.5},"spec":{"containers":{"name":"a"},"hostPID":"true"}}""")]
    [InlineData(""" {"unknown":{"spec":{"nodeName":"b"}},"spec":{"node\u004eame":"\"é\\","containers":[null,[1],{"name":"a"}]}} """)]
    public void Wrong_types_unknown_fields_and_escapes_read_as_in_a_tree(string json) => Read<PodView>(json);

    [Fact]
    public void A_view_outlasts_the_growth_of_its_index_but_not_its_disposal()
    {
        string containers = string.Join(',', Enumerable.Range(0, 500).Select(static i => $$"""{"name":"c{{i}}"}"""));
        JsonIndex index = new(Encoding.UTF8.GetBytes($$$"""{"spec":{"nodeName":"n","containers":[{{{containers}}}]}}"""), PodView.Schema);
        PodSpecView spec = PodView.Of(index.Root).Spec;
        Assert.True(spec.Containers.Find(static c => c.Name == "c499").Exists);
        Assert.False(spec.Containers.Find(static c => c.Name == "c500").Resources.Exists);
        Assert.Equal("n", spec.NodeName.Text);

        index.Dispose();
        Assert.Throws<IndexOutOfRangeException>(() => spec.NodeName.Text);
    }

    private static void ReadRandom<TView>()
        where TView : IKindView<TView>
    {
        RandomObjects objects = new(seed: 1);
        for (int i = 0; i < 100; i++)
        {
            JsonObject made = objects.Next(TView.Schema);
            Read<TView>(i % 2 == 0 ? made.ToJsonString() : made.ToString()); // compact and indented
        }
    }

    private static void Read<TView>(string json)
        where TView : IKindView<TView>
    {
        using JsonIndex index = new(Encoding.UTF8.GetBytes(json), TView.Schema);
        AssertReads(JsonNode.Parse(json), TView.Of(index.Root), TView.Schema.OpenValue, FieldPath.Root);
    }

    private static void AssertReads(JsonNode? node, object? read, ValueSchema schema, FieldPath path)
    {
        Assert.Equal(path.ToString(), (read as JsonView? ?? (JsonView)Call(read, "get_Json")!).Path.ToString());
        switch (schema.Kind)
        {
            case ValueKind.Object:
                Assert.Equal(node is JsonObject, Call(read, "get_Exists"));
                foreach (FieldSchema field in schema.Type!.Fields)
                {
                    JsonNode? value = (node as JsonObject)?[field.Name];
                    AssertReads(value, Call(read, "get_" + field.Name), field.Value, path.Child(field.Name));
                }

                break;
            case ValueKind.List:
                AssertItems(node as JsonArray ?? [], read, schema.Items!, path);
                break;
            case ValueKind.Map:
                AssertEntries(node as JsonObject ?? [], (MapView)read!);
                break;
            case ValueKind.Raw or ValueKind.IntOrString:
                Assert.True(JsonNode.DeepEquals(node, ((JsonView)read!).ToNode()));
                break;
            case ValueKind.Boolean:
                Assert.Equal(node.AsBool(), ((FlagView)read!).OrNull);
                break;
            case ValueKind.Int32 or ValueKind.Int64:
                Assert.Equal(node.AsLong(), ((NumberView)read!).OrNull);
                break;
            default:
                Assert.Equal(node.AsText() ?? "", ((TextView)read!).Text);
                Assert.True((TextView)read == (node.AsText() ?? "") && (TextView)read != node.AsText() + "a");
                Assert.Equal(node is not null, ((TextView)read).Exists);
                break;
        }
    }

    private static void AssertItems(JsonArray items, object? list, ValueSchema schema, FieldPath path)
    {
        Assert.Equal(items.Count, Call(list, "Count"));
        object? cursor = Call(list, "GetEnumerator");
        foreach ((int i, JsonNode? item) in items.Index())
        {
            Assert.True((bool?)Call(cursor, "MoveNext"));
            AssertReads(item, Call(cursor, "get_Current"), schema, path.Index(i));
        }

        Assert.False((bool?)Call(cursor, "MoveNext"));
    }

    private static void AssertEntries(JsonObject entries, MapView map)
    {
        List<(string, string)> read = [.. map];
        Assert.Equal(entries.Select(static e => (e.Key, e.Value.AsText()!)), read);
        Assert.Equal(entries.Count, map.Count());
        Assert.All(entries, entry => Assert.Equal(entry.Value.AsText(), map[entry.Key]));
        Assert.Null(map["absent"]);
    }

    private static object? Call(object? view, string method) =>
        view!.GetType().GetMethod(method, BindingFlags.Public | BindingFlags.Instance | BindingFlags.IgnoreCase)!.Invoke(view, null);
}
