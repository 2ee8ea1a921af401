using System.Runtime.InteropServices;
using System.Text;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Trees;
using Kapell.TestKit;
using Microsoft.Win32.SafeHandles;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Makes a seeded tree of all that a pod can put into a volume, and has rsync and GNU tar compare trees.</summary>
internal sealed class GeneratedTree(int seed)
{
    private const int NotPermitted = 1;

    // user::rwx, user:1234:r--, group::r-x, mask::r-x, other::---; and cap_net_raw=ep.
    private static readonly byte[] Acl =
        Convert.FromHexString("0200000001000700ffffffff02000400d204000004000500ffffffff10000500ffffffff20000000ffffffff");
    private static readonly byte[] Capability = Convert.FromHexString("0100000200200000000000000000000000000000");
    private readonly Random _random = new(seed);
    private readonly List<SafeFileHandle> _folders = [];
    private readonly List<(SafeFileHandle Folder, byte[] Name, FileType Type)> _made = [];

    public static async Task AssertSameAsync(string expected, string actual)
    {
        // rsync names the differences, but sees no holes and stops at PATH_MAX. The archives of tar cover both.
        Programs.Require("rsync", "tar");
        Assert.Empty((await TestProcess.RunAsync("rsync", "-naHAXci", "--delete", "--numeric-ids", "--modify-window=-1", "--exclude=deep",
            expected + "/", actual + "/")).Trim());
        const string Digest = """
            set -o pipefail; tar -C "$0" -c . --format=posix --sort=name --numeric-owner --sparse --sparse-version=0.0 --warning=none \
              --xattrs --xattrs-include='user.a' --pax-option=exthdr.name=x,delete=atime,delete=ctime | cksum
            """;
        Assert.Equal(await TestProcess.RunAsync("bash", "-c", Digest, expected), await TestProcess.RunAsync("bash", "-c", Digest, actual));
    }

    public void Make(string path)
    {
        SafeFileHandle root = FileCalls.OpenFolder(Directory.CreateDirectory(path).FullName);
        _folders.Add(root);
        _made.Add((root, FileCalls.Name("."), FileType.Folder));
        SafeFileHandle deep = AddFolder(root, FileCalls.Name("deep"));
        for (int level = 0; level < 300; level++)
        {
            deep = AddFolder(deep, Name(level < 20 ? 255 : 2));
        }

        List<SafeFileHandle> shallow = [root];
        for (int i = 0; i < 12; i++)
        {
            shallow.Add(AddFolder(Pick([.. shallow]), Name(Pick(8, 100, 255))));
        }

        foreach (string name in (string[])["two\nlines", "30 path=x\n", " ", "...", "-rf", "a\\b", "한글", "e\u0301", "tree", "1"])
        {
            AddFile(root, FileCalls.Name(name));
        }

        for (int i = 0; i < 200; i++)
        {
            AddFile(i % 10 == 0 ? deep : Pick([.. shallow]), Name(Pick(8, 99, 100, 101, 255)));
        }

        _made.ForEach(entry => Decorate(entry.Folder, entry.Name, entry.Type));
        _folders.ForEach(static folder => folder.Dispose());
    }

    private SafeFileHandle AddFolder(SafeFileHandle parent, byte[] name)
    {
        Assert.True(FileCalls.MakeFolder(parent, name));
        _made.Add((parent, name, FileType.Folder));
        _folders.Add(FileCalls.OpenFolder(parent, name));
        return _folders[^1];
    }

    private void AddFile(SafeFileHandle folder, byte[] name)
    {
        if (_random.Next(5) == 0 && _made.FindAll(static made => made.Type != FileType.Folder) is [_, ..] files)
        {
            (SafeFileHandle from, byte[] first, _) = Pick([.. files]);
            Assert.Equal(0, TreeCalls.MakeHardLink(from, first, folder, name, 0));
            return;
        }

        FileType type = Pick(FileType.Regular, Pick(FileType.Link, Pick(FileType.Pipe, FileType.Socket, FileType.CharacterDevice)));
        if (type == FileType.Regular)
        {
            using SafeFileHandle file = FileCalls.CreateFile(folder, name);
            for (int extents = _random.Next(4); extents > 0; extents--)
            {
                byte[] data = Bytes(Pick(1, 512, 4096, 65_536, 70_001));
                data[0] |= 1; // A page of zeros comes back from a repository as a hole.
                RandomAccess.Write(file, data, Pick(0, 0, 1L << 20));
            }

            RandomAccess.SetLength(file, RandomAccess.GetLength(file) + Pick(0, 0, 0, 1 << 20));
        }
        else if (type == FileType.Link)
        {
            Assert.True(FileCalls.MakeLink(Pick(FileCalls.Name("../.."), FileCalls.Name("/no/such"), Name(9), Name(1000)), folder, name));
        }
        else if (!IsAllowed(TreeCalls.MakeNode(folder, name, (int)type | 0x180, type == FileType.CharacterDevice ? 0x1230F045 : 0)))
        {
            return;
        }

        _made.Add((folder, name, type));
    }

    private void Decorate(SafeFileHandle folder, byte[] name, FileType type)
    {
        uint Id() => Pick(0u, 999u, 2_097_152u, 2_147_483_648u, 4_294_967_294u);
        IsAllowed(TreeCalls.SetOwner(folder, name, Id(), Id(), TreeCalls.NoFollow));
        byte[] path = [.. Encoding.ASCII.GetBytes(FileCalls.PathOf(folder) + "/"), .. name];
        (string, byte[])[] attributes = [("user.a", Bytes(300)), ("user.a=b\n", []), ("trusted.a", Bytes(3)),
            ("system.posix_acl_access", Acl),
            type == FileType.Folder ? ("system.posix_acl_default", Acl) : ("security.capability", Capability)];
        foreach ((string attribute, byte[] value) in attributes.Where(_ => _random.Next(4) == 0))
        {
            IsAllowed(TreeCalls.SetAttribute(path, FileCalls.Name(attribute), value, value.Length, 0));
        }

        long seconds = Pick(-86_400, 1, 1_700_000_000, 9_000_000_000);
        Assert.Equal(0, TreeCalls.SetTimes(folder, name, [0, 0, seconds, _random.Next(1_000_000_000)], TreeCalls.NoFollow));
        int mode = _random.Next(0x1000) | (Environment.IsPrivilegedProcess ? 0 : 0x1C0);
        Assert.True(type == FileType.Link || TreeCalls.SetMode(folder, name, mode, 0) == 0);
    }

    /// <summary>False if the call needs root, another type of file or another file system. Any other error fails the test.</summary>
    private static bool IsAllowed(long result)
    {
        int error = Marshal.GetLastPInvokeError();
        Assert.True(result == 0 || error is NotPermitted or TreeCalls.Unsupported, Marshal.GetPInvokeErrorMessage(error));
        return result == 0;
    }

    private byte[] Name(int length) => [.. Bytes(length).Select(static b => b is 0 or (byte)'/' or (byte)'.' ? (byte)'\n' : b), 0];

    private byte[] Bytes(int count)
    {
        byte[] bytes = new byte[count];
        _random.NextBytes(bytes);
        return bytes;
    }

    private T Pick<T>(params T[] choices) => choices[_random.Next(choices.Length)];
}
