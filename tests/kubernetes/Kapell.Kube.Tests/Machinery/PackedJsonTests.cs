using System.Buffers;
using System.Text;
using CsCheck;
using Kapell.Base;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

/// <summary>Tests that caches get back exactly the bytes that they packed, and that similar objects take little room.</summary>
public sealed class PackedJsonTests
{
    [Fact]
    public void A_delta_restores_any_edit_of_its_model()
    {
        // A small alphabet makes many false matches.
        Gen<byte[]> bytes = Gen.OneOf(Gen.Byte.Array[0, 600], Gen.Byte[0, 1].Array[0, 600]);
        Gen.Select(bytes, Gen.Select(Gen.Int[0, 600], Gen.Int[0, 200], Gen.Byte[0, 3].Array[0, 20]).Array[0, 12], Gen.Int[0, 3000])
            .Sample(static (model, pieces, bytesMax) =>
            {
                byte[] target = [.. pieces.SelectMany(p => model.Skip(p.Item1).Take(p.Item2).Concat(p.Item3))];
                if (Delta.Of(model, target, bytesMax) is not { } delta)
                {
                    return model.Length < 16 || bytesMax < (2 * target.Length) + 30;
                }

                byte[] restored = new byte[target.Length];
                Delta.Apply(model, delta, restored);
                return delta.Length <= bytesMax && restored.SequenceEqual(target);
            }, iter: 20_000);
    }

    [Fact]
    public void Pods_of_several_owners_that_arrive_in_turn_take_a_fifth_of_their_size()
    {
        byte[][] pods = [.. Enumerable.Range(0, 1000).Select(static i => Pod(i % 10, i))];
        PackedJson[] packed = [.. pods.Select(static (pod, i) => PackedJson.Of(pod, $"shop/web{i % 10}-{i}"))];
        Assert.InRange(packed.Sum(static p => p.OwnBytes), 1, pods.Sum(static p => p.Length) / 5);
        ArrayBufferWriter<byte> all = new();
        Array.ForEach(packed, p => p.WriteTo(all));
        Assert.Equal(pods.SelectMany(static p => p), all.WrittenSpan.ToArray());
        Assert.Equal(pods, packed.Select(static p => p.Unpack()));
    }

    [Fact]
    public void A_version_of_an_object_that_is_unlike_its_siblings_is_packed_against_its_former_one()
    {
        PackedJson former = PackedJson.Of(Pod(100, 1), "unlike/a");
        PackedJson sibling = PackedJson.Of(Pod(101, 1), "unlike/b");
        PackedJson next = PackedJson.Of(Pod(100, 2), "unlike/a", former);
        Assert.InRange(next.OwnBytes, 1, sibling.OwnBytes / 10);
        using PackedJson.Loan loan = next.Borrow();
        Assert.Equal(Pod(100, 2), loan.Json.ToArray());
    }

    [Fact]
    public void An_object_that_its_informer_has_packed_reads_as_before()
    {
        KubeObject[] pods = [.. Enumerable.Range(0, 3).Select(static i => new KubeObject(Pod(0, i)))];
        Array.ForEach([.. pods, .. pods], static pod => pod.ShrinkIfUnread());
        Assert.Equal(Pod(0, 2), pods[2].Utf8.ToArray());
        Assert.Equal(("web0-2", "2", "n2"), (pods[2].Name, pods[2].ResourceVersion, pods[2].Spec.Text("nodeName")));
    }

    private static byte[] Pod(int owner, int number)
    {
        static string Noise(int seed, int hashes) => string.Concat(Enumerable.Range(0, hashes).Select(i =>
            Convert.ToHexString(System.Security.Cryptography.SHA256.HashData(BitConverter.GetBytes(((long)seed << 16) + i)))));
        return Encoding.UTF8.GetBytes($$$"""
            {"metadata":{"name":"web{{{owner}}}-{{{number}}}","resourceVersion":"{{{number}}}","uid":"{{{Noise(number, 1)}}}"},
            "spec":{"nodeName":"n{{{number}}}","settings":"{{{Noise(-1 - owner, 40)}}}"}}
            """);
    }
}
