// The inodes of one page of a listing, and how far a program has come with them.
#pragma once

#include <array>
#include <deque>
#include <vector>

#include "client/detail/prefetch/read_pace.h"
#include "client/types.h"

namespace claudefs::client {

class ListedPage {
 public:
  // `listing` is the handle by which the page was read. Only entries of the type `taken` are taken ahead.
  ListedPage(HandleId listing, const std::vector<DirectoryEntry>& entries, FileType taken);
  HandleId listing() const { return listing_; }

  bool has(InodeId inode) const {
    return least_ <= inode && inode <= most_ && rank_of(inode) != by_id_.size();
  }
  std::vector<InodeId> inodes() const;

  // A program reads this file of the page. True if it was taken ahead.
  bool note_read(InodeId file);
  bool was_read(InodeId file) const { return listed_[by_id_[rank_of(file)]].content >= Content::read; }
  std::size_t ahead() const { return ahead_; }  // files that were taken, and not read yet
  enum class Order : u8 { listed, by_id, by_name };
  // A program comes to this file. Returns the order in which it follows the page's file before; else
  // `listed`.
  Order come_to(InodeId file);
  // Returns how many files in a row were the next one in some order. A short row may be chance, and gives 0.
  std::size_t streak() const;
  ReadPace& pace() { return pace_; }
  // The files that follow `file`. Each is taken only once.
  std::vector<InodeId> take_next(InodeId file, Order order, std::size_t most);
  std::vector<InodeId> take_all();
  // The unread ones among the next `count` files of a streak, whether taken or not. A program that sorts goes
  // through all `pages` of the listing at once, so then they share the count.
  std::vector<InodeId> upcoming(std::size_t count, std::size_t pages) const;

  // A program wants the attributes of this file, which the listing lacked. Returns the next such files, as
  // many as it is likely to want. Each is taken only once.
  std::vector<InodeId> take_next_without_attributes(InodeId file);

  // Somebody wants the extended attributes of this inode. Returns for which inodes to ask: all, at the second
  // inode of the page. Later those whose attributes were taken since, because only their lease keeps the
  // answer.
  std::vector<InodeId> note_xattr_question(InodeId inode);

 private:
  enum class Content : u8 { unread, ahead, read, none };  // none: there is nothing to take
  struct Listed {
    InodeId inode{};
    Content content = Content::unread;
    bool lacks_attributes = false;   // and nobody has asked for them yet
    u32 id_rank = 0, name_rank = 0;  // in `by_id_` and `by_name_`
  };
  std::size_t rank_of(InodeId inode) const;  // in `by_id_`; its size if the inode is not here
  std::size_t place_after(std::size_t place, Order order, std::size_t steps) const;  // wraps at the end
  void count_streaks(std::size_t before, std::size_t place);

  HandleId listing_;
  InodeId last_{};                    // to which a program has come
  std::vector<Listed> listed_;        // in the order of the listing
  std::vector<u32> by_id_, by_name_;  // places in `listed_`
  InodeId least_{}, most_{};          // a search of all pages passes over most of them by these
  std::array<u32, 3> streaks_{};      // for each Order
  ReadPace pace_;
  std::size_t ahead_ = 0;
  std::size_t attributes_taken_ = 0;
  InodeId first_with_xattr_question_{};
  bool xattrs_asked_ = false;
  std::vector<InodeId> taken_since_xattrs_;
};

// The pages that were used last.
class ListedPages {
 public:
  ListedPage& add(ListedPage page);
  ListedPage* find(InodeId inode);  // the page that has it; valid until the next add() or find()
  std::size_t count_of(HandleId listing) const;

 private:
  std::deque<ListedPage> pages_;  // the one that was used last comes first
};

}  // namespace claudefs::client
