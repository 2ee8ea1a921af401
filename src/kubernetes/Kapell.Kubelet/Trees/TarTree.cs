using System.Text;
using Kapell.Kubelet.Files;

namespace Kapell.Kubelet.Trees;

/// <summary>Reads a tree from the tar archive of an earlier release, in which each folder is followed by its content.</summary>
internal static class TarTree
{
    /// <summary>Reads the current member and those below it. The reader then stands at the next other member.</summary>
    public static IEnumerable<TreeEntry> Read(PaxReader tar)
    {
        Stack<(int PathLength, FileMetadata Metadata)> folders = [];
        do
        {
            PaxMember member = tar.Current ?? throw new InvalidDataException("the archive is incomplete");
            int nameStart = folders.Count > 0 ? folders.Peek().PathLength + 1 : member.Path.LastIndexOf('/') + 1;
            byte[] name = Terminated(member.Path[nameStart..]);
            if (member.Metadata.Type == FileType.Folder)
            {
                folders.Push((member.Path.Length, member.Metadata));
                yield return new FolderStart(name);
            }
            else if (Enum.IsDefined(member.Metadata.Type))
            {
                yield return new FileEntry(name, member.Metadata, []) { Target = Terminated(member.Target), Content = tar.Content() };
            }
            else
            {
                yield return new Omission($"{Base.ByteText.Show(name.AsSpan(..^1), 100)}: it is no file, folder, pipe or symbolic link");
            }

            tar.Next();
            while (folders.Count > 0 && !IsBelow(tar.Current, member.Path.AsSpan(0, folders.Peek().PathLength)))
            {
                yield return new FolderEnd(folders.Pop().Metadata, []);
            }
        }
        while (folders.Count > 0);
    }

    public static bool IsBelow(PaxMember? member, ReadOnlySpan<char> folder) => member is not null && member.Path.Length > folder.Length
        && member.Path[folder.Length] == '/' && member.Path.AsSpan().StartsWith(folder, StringComparison.Ordinal);

    private static byte[] Terminated(string bytes) => Encoding.Latin1.GetBytes(bytes + "\0");
}
