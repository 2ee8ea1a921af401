using System.Text;
using System.Text.Json;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

public class KubeObjectTests
{
    [Theory]
    [InlineData("""{"metadata":{"name":"a","managedFields":[{"x":1}]},"kind":"K"}""", """{"metadata":{"name":"a"},"kind":"K"}""")]
    [InlineData("""{"metadata":{"managedFields":[{"x":"]"}],"name":"a"},"kind":"K"}""", """{"metadata":{"name":"a"},"kind":"K"}""")]
    [InlineData("""{"metadata":{"uid":"u", "managedFields" : null , "name":"a"}}""", """{"metadata":{"uid":"u","name":"a"}}""")]
    [InlineData("""{"metadata":{"managedFields":[]}}""", """{"metadata":{}}""")]
    [InlineData("""{"metadata":{"labels":{"managedFields":"mine"},"name":"a"}}""",
        """{"metadata":{"labels":{"managedFields":"mine"},"name":"a"}}""")]
    [InlineData("""{"metadata":{"labels":{"managedFields":"mine"},"managed\u0046ields":[]}}""",
        """{"metadata":{"labels":{"managedFields":"mine"}}}""")]
    public void Managed_fields_can_be_left_out(string json, string without)
    {
        KubeObject obj = new(Encoding.UTF8.GetBytes(json));
        Assert.Equal(JsonElement.Parse(without).GetRawText(),
            Encoding.UTF8.GetString(obj.WithoutManagedFields().Utf8).Replace(" ", "", StringComparison.Ordinal));
        Assert.Equal(json, Encoding.UTF8.GetString(obj.Utf8));
    }

    [Theory]
    [InlineData("")]
    [InlineData("[]")]
    [InlineData("{} {}")]
    [InlineData("{} x")]
    [InlineData("{")]
    public void Json_that_is_not_an_object_is_refused(string json) =>
    Assert.ThrowsAny<JsonException>(() => new KubeObject(Encoding.UTF8.GetBytes(json)));
}
