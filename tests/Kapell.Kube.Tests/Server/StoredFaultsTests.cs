using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Verbs;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that objects accepted by an older server stay usable when a newer server's validation would reject them.</summary>
public sealed class StoredFaultsTests
{
    private const string Ingresses = "/apis/networking.k8s.io/v1/namespaces/default/ingresses";

    [Fact]
    public async Task An_object_with_an_old_validation_error_can_be_changed_and_deleted()
    {
        MemoryEtcd store = new();
        await using (TestServer server = await TestServer.StartAsync(store: store))
        {
            (await server.Post(Ingresses,
                """{"metadata":{"name":"x","finalizers":["a.b/c"]},"spec":{"tls":[{"secretName":"good"}],"rules":[{"host":"a"}]}}""")).Is(
                    201);
            await ReplaceAsync(store, "/registry/ingress/default/x", "\"good\"", "\"a_b\"");
        }

        await using TestServer newer = await TestServer.StartAsync(store: store);
        JsonObject stored = (await newer.Get(Ingresses + "/x")).Is(200).Json;
        Assert.Equal("a_b", stored["spec"]!["tls"]![0]!["secretName"]!.GetValue<string>());
        (await newer.Patch(Ingresses + "/x", "application/merge-patch+json",
            """{"metadata":{"labels":{"a":"b"}},"spec":{"rules":[{"host":"b"}]}}""")).Is(200);

        // A new validation error is refused, and the old one is not reported with it.
        TestAnswer refused = await newer.Patch(Ingresses + "/x", "application/merge-patch+json",
            """{"spec":{"tls":[{"secretName":"a_b"},{"secretName":"c_d"}]}}""");
        Assert.Contains("spec.tls[1].secretName", refused.Is(422).Message, StringComparison.Ordinal);
        Assert.DoesNotContain("a_b", refused.Message, StringComparison.Ordinal);

        (await newer.Send("DELETE", Ingresses + "/x", "")).Is(200);
        (await newer.Patch(Ingresses + "/x", "application/merge-patch+json", """{"metadata":{"finalizers":null}}""")).Is(200);
        (await newer.Get(Ingresses + "/x")).Is(404);
    }

    /// <summary>Changes a stored value directly, to simulate a write by an older server.</summary>
    private static async Task ReplaceAsync(MemoryEtcd store, string key, string old, string made)
    {
        byte[] name = Encoding.UTF8.GetBytes(key);
        EtcdRangeResult found = await store.RangeAsync(new EtcdRange(name), CancellationToken.None);
        string text = Encoding.UTF8.GetString(Assert.Single(found.Entries).Value.Span);
        Assert.Contains(old, text, StringComparison.Ordinal);
        await store.TxnAsync(new EtcdTxn([], [new EtcdPut(name, Encoding.UTF8.GetBytes(text.Replace(old, made, StringComparison.Ordinal)))],
            []), CancellationToken.None);
    }

    [Fact]
    public void An_old_error_is_recognized_when_its_list_item_moves()
    {
        static FieldError Bad(int index, string value) =>
            FieldError.Invalid(FieldPath.New("spec", "list").Index(index).Child("name"), value, "is bad");
        Assert.Empty(ValidationRatcheting.Of([Bad(0, "a")], () => [Bad(3, "a")]));
        Assert.Equal("b", Assert.Single(ValidationRatcheting.Of([Bad(0, "a"), Bad(1, "b")], () => [Bad(0, "a")])).BadValueText!.Trim('"'));
    }
}
