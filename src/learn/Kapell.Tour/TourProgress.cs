using Kapell.Lab.Keeper;
using Kapell.Storage;

namespace Kapell.Tour;

/// <summary>The chapters and exercises that this user has been through, as lines of <c>NAME right|wrong</c> in a file.</summary>
internal sealed class TourProgress(string file)
{
    private readonly Dictionary<string, bool> _isRight = (File.Exists(file) ? File.ReadAllLines(file) : [])
        .Select(static line => line.Split(' ')).Where(static words => words.Length == 2).DistinctBy(static words => words[0])
        .ToDictionary(static words => words[0], static words => words[1] == "right");

    public static string UsualFile => Path.Combine(Path.GetDirectoryName(LabFolders.Root)!, "kapell-tour"); // beside the labs' folder

    /// <returns>Null for what the user has not been through.</returns>
    public bool? IsRight(string name) => _isRight.TryGetValue(name, out bool isRight) ? isRight : null;

    public void Note(string name, bool isRight)
    {
        _isRight[name] = isRight;
        Save();
    }

    public void Forget(IEnumerable<string> names)
    {
        string[] known = [.. names.Where(_isRight.ContainsKey)];
        if (known.Length > 0)
        {
            Array.ForEach(known, name => _isRight.Remove(name));
            Save();
        }
    }

    private void Save()
    {
        Directory.CreateDirectory(Path.GetDirectoryName(file)!); // the file is never a root folder
        DurableFile.WriteText(file, string.Concat(_isRight.Select(static p => $"{p.Key} {(p.Value ? "right" : "wrong")}\n")));
    }
}
