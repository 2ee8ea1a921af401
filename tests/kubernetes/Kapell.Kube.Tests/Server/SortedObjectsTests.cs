using Kapell.ApiServer.Storage;
using Kapell.Base;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Compares the watch cache's pages with a sorted dictionary.</summary>
public sealed class SortedObjectsTests
{
    private static readonly string[] Namespaces = ["a", "a-b", "a0", "ab", "b"];

    [Fact]
    public void Frozen_copies_keep_their_content_while_pages_split_and_vanish()
    {
        Prng random = new(3);
        SortedObjects objects = new();
        SortedDictionary<string, StoredObject> model = new(StringComparer.Ordinal);
        List<(SortedObjects Frozen, StoredObject[] Content)> copies = [];
        string Key() => $"{Namespaces[random.NextInt(0, Namespaces.Length)]}/{random.NextInt(0, 200)}";
        for (int step = 0; step < 30_000; step++)
        {
            string key = Key();
            StoredObject? before = model.GetValueOrDefault(key);
            Assert.Same(before, objects.Find(key));
            bool isGrowing = step / 10_000 != 1;
            model.Remove(key);
            Assert.Same(before, isGrowing && step % 5 != 0 ? objects.Put(model[key] = StoredObject.Unstored(key, []))
                : objects.Remove(key));
            if (random.NextInt(0, 200) == 0)
            {
                copies.Add((objects.Freeze(), [.. model.Values]));
            }
        }

        foreach ((SortedObjects frozen, StoredObject[] content) in copies)
        {
            Assert.Equal(content.Length, frozen.Count);
            foreach (string ns in (string[])["", "absent", .. Namespaces])
            {
                string start = random.NextInt(0, 2) == 0 ? "" : Key();
                StoredObject[] expected =
                    [.. content.Where(o => (ns.Length == 0 || o.IsIn(ns)) && string.CompareOrdinal(o.Key, start) >= 0)];
                Assert.True(expected.SequenceEqual(frozen.Range(ns, start)), $"{ns} from {start}");
                Assert.Equal(expected.Length, frozen.CountOf(ns, start));
            }
        }
    }
}
