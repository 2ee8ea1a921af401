using System.Text;
using System.Text.Json.Nodes;
using Kapell.Controllers;
using Kapell.Controllers.BootstrapTokens;
using Kapell.Core.Tokens;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Controllers;

/// <summary>Tests bootstrap tokens, with which new nodes join.</summary>
public sealed class BootstrapTokenTests
{
    private static readonly DateTimeOffset Now = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    [Fact]
    public void Cluster_info_is_signed_with_each_token_that_may_sign()
    {
        KubeObject info = Doc.Of(
            """{"metadata":{"name":"cluster-info","namespace":"kube-public"},"data":{"kubeconfig":"clusters: []","jws-kubeconfig-gone00":"old"}}""");
        BootstrapToken[] tokens =
        [
            Token("abcdef", "\"usage-bootstrap-signing\":\"dHJ1ZQ==\"")!, Token("nosign", "\"usage-bootstrap-signing\":\"\"")!,
            Token("tooold", $"\"usage-bootstrap-signing\":\"dHJ1ZQ==\",\"expiration\":\"{Base64("2025-12-31T00:00:00Z")}\"")!,
        ];
        JsonObject signed = ClusterInfoSigner.Signed(info, tokens, Now)!;
        Assert.Equal(["jws-kubeconfig-abcdef", "kubeconfig"], signed["data"]!.AsObject().Select(static d => d.Key).Order());
        // The signature that kubeadm computes for the same input.
        Assert.Equal("eyJhbGciOiJIUzI1NiIsImtpZCI6ImFiY2RlZiJ9..MeH_iDsiCRz6cFM8PtB6XwPm0y7iSVJIq2s7jQviAHY",
            signed["data"]!["jws-kubeconfig-abcdef"]!.GetValue<string>());
        Assert.Null(ClusterInfoSigner.Signed(KubeObject.From(signed), tokens, Now)); // a second pass changes nothing
    }

    [Fact]
    public void A_secret_under_another_name_is_no_token() => Assert.Null(BootstrapToken.Of(Doc.Of(
        $$"""{"type":"bootstrap.kubernetes.io/token","metadata":{"name":"bootstrap-token-other0"},"data":{"token-id":"{{Base64("abcdef")}}","token-secret":"eA=="} }""")));

    [Theory]
    [InlineData(false, "*")]
    [InlineData(true, "*", "tokencleaner")]
    [InlineData(true, "token-cleaner-controller")]
    [InlineData(false, "*", "tokencleaner", "-tokencleaner")]
    public void The_bootstrap_token_controllers_are_off_by_default(bool runs, params string[] wanted) =>
        Assert.Equal(runs, ControllerRegistry.IsEnabled(wanted, "token-cleaner-controller", "tokencleaner"));

    private static BootstrapToken? Token(string id, string more) => BootstrapToken.Of(Doc.Of(
        $$"""{"type":"bootstrap.kubernetes.io/token","metadata":{"name":"bootstrap-token-{{id}}"},"data":{"token-id":"{{Base64(id)}}","token-secret":"{{Base64("0123456789abcdef")}}",{{more}} } }"""));

    private static string Base64(string text) => Convert.ToBase64String(Encoding.UTF8.GetBytes(text));
}
