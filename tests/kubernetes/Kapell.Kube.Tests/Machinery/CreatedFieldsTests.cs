using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Apply;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

public sealed class CreatedFieldsTests
{
    [Fact]
    public void Remembered_fields_equal_those_of_a_full_comparison()
    {
        RandomObjects objects = new(seed: 1);
        int tracked = 0;
        foreach (TypeSchema kind in RandomObjects.Kinds.SelectMany(static kind => Enumerable.Repeat(kind, 5)))
        {
            JsonObject created = objects.Next(kind);
            for (int variant = 0; variant < 20; variant++)
            {
                // An empty managedFields list bypasses CreatedFields.
                JsonObject reset = created.DeepClone().AsObject();
                reset["metadata"]!["managedFields"] = new JsonArray();
                string? expected = ManagersOf(reset, kind);
                Assert.Equal(expected, ManagersOf(created.DeepClone().AsObject(), kind));
                tracked += expected is null ? 0 : 1;
                objects.Vary();
            }
        }

        Assert.InRange(tracked, 1000, int.MaxValue);
    }

    [Theory]
    [InlineData("a", true)]
    [InlineData("", false)]
    [InlineData("b", true)]
    public void A_field_that_Go_always_writes_is_owned_unless_it_is_zero(string service, bool isOwned)
    {
        JsonObject created = new() { ["metadata"] = new JsonObject(), ["spec"] = new JsonObject { ["serviceName"] = service } };
        string managers = ManagersOf(created, RandomObjects.Kind("StatefulSet")) ?? "";
        Assert.Equal(isOwned, managers.Contains("f:serviceName", StringComparison.Ordinal));
    }

    [Fact]
    public void An_outline_is_remembered_with_its_filter()
    {
        TypeSchema pod = RandomObjects.Kind("Pod");
        using JsonIndex created = new("""{"metadata":{"name":"a"},"status":{"phase":"Running"}}"""u8.ToArray(), pod);
        Assert.NotNull(CreatedFields.Of(created.Root, FieldFilter.All)?.Set?.Child("f:status"));
        Assert.Null(CreatedFields.Of(created.Root, FieldFilter.ExceptStatus)?.Set?.Child("f:status"));
    }

    private static string? ManagersOf(JsonObject created, TypeSchema kind)
    {
        ManagedFields.OnUpdate(null, created, "creator", "v1", "", DateTimeOffset.UnixEpoch, kind);
        return created.Object("metadata").Array("managedFields")?.ToJsonString();
    }
}
