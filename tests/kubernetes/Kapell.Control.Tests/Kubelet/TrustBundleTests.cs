using System.Security.Cryptography.X509Certificates;

namespace Kapell.Control.Tests.Kubelet;

/// <summary>Tests projected clusterTrustBundle sources.</summary>
public sealed class TrustBundleTests
{
    private const string OfSigner = "signerName: " + CertificateBench.Signer;

    /// <summary>The expected value lists the indexes of the authorities in the file.</summary>
    [Theory]
    [InlineData("name: 'example.com:signer:b1'", "1")]
    [InlineData(OfSigner + ", labelSelector: {}", "012")]
    [InlineData(OfSigner + ", labelSelector: {matchLabels: {set: a}}", "01")]
    [InlineData(OfSigner + ", labelSelector: {matchLabels: {set: none}}, optional: true", "")]
    [InlineData(OfSigner + ", optional: true", "")]
    [InlineData("name: none, optional: true", "")]
    public void The_file_has_each_certificate_of_the_selected_bundles_once(string selection, string expected)
    {
        using CertificateBench bench = new();
        string[] pems = [Add(bench, "b0"), bench.AddBundle("b1", bench.Authority), Add(bench, "b2", "other")];
        bench.AddBundle("twice", bench.Authority);
        Add(bench, "foreign", signer: "example.com/another");
        bench.AddPod("p", Source(selection));
        Assert.Equal("Running", bench.Phase("p"));
        Assert.Equal(string.Concat(expected.Select(i => pems[i - '0']).Order(StringComparer.Ordinal)), bench.Read("p", "roots"));
    }

    [Theory]
    [InlineData("name: 'example.com:signer:late'", "\"example.com:signer:late\" not found")]
    [InlineData(OfSigner + ", labelSelector: {matchLabels: {set: late}}", "matched zero ClusterTrustBundles")]
    public void A_pod_waits_for_a_required_bundle(string selection, string message)
    {
        using CertificateBench bench = new();
        Add(bench, "early");
        bench.AddPod("p", Source(selection));
        Assert.Equal("Pending", bench.Phase("p"));
        Assert.Contains(message, bench.Events("FailedMount"), StringComparison.Ordinal);
        Add(bench, "late", "late");
        bench.Pass(5);
        Assert.Equal("Running", bench.Phase("p"));
    }

    [Fact]
    public void A_pod_mounts_more_than_a_hundred_bundles_and_follows_their_changes()
    {
        using CertificateBench bench = new();
        string[] pems = [.. Enumerable.Range(0, 110).Select(i => Add(bench, $"b{i}"))];
        bench.AddPod("p",
            [.. pems.Select(static (_, i) => Source($"name: 'example.com:signer:b{i}'")), Source(OfSigner + ", labelSelector: {}")]);
        Assert.Equal(pems, pems.Select((_, i) => bench.Read("p", "roots", i)));
        string added = Add(bench, "added");
        bench.Pass(61);
        Assert.Equal(string.Concat(pems.Append(added).Order(StringComparer.Ordinal)), bench.Read("p", "roots", pems.Length));
    }

    private static string Source(string selection) => $"{{clusterTrustBundle: {{path: roots, {selection}}}}}";

    private static string Add(CertificateBench bench, string suffix, string label = "a", string signer = CertificateBench.Signer)
    {
        using X509Certificate2 authority = bench.NewAuthority();
        return bench.AddBundle(suffix, authority, label, signer);
    }
}
